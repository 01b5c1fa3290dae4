package worker

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

// relocation rewrites references to the build directory as relative paths, before the output is packed.
//
// A release runs in a different directory on each machine. That breaks Python virtual environments: their shebang lines
// name the build directory, and their interpreter is a symlink to the system's. Relative paths need no support from
// machines or their checks. Unlike a path that releases share, they never let a process of an old release load a file
// of the new one.
type relocation struct {
	root    *os.Root                 // the output
	folder  string                   // path of the output during the build
	gone    []string                 // build directories that do not exist on machines
	system  func(target string) bool // reports whether a path also exists on machines
	scripts int                      // number of rewritten files
	notes   []string
}

const (
	relocateHeadBytes = 4 << 10  // prefix of a script that is searched for its interpreter
	relocateTextBytes = 64 << 10 // largest file that is rewritten in memory
	maxShebangBytes   = 255      // Linux's limit for a shebang line; 127 before 5.1
	maxRelocateNotes  = 10
)

// relocate makes a build's output independent of its directory, and logs the files that it could not rewrite. Call it
// after all processes of the build have exited.
func (w *Worker) relocate(ctx context.Context, ws workspace, output string, log *buildLog) (err error) {
	src, err := filepath.EvalSymlinks(ws.src())
	if err != nil {
		return fmt.Errorf("opening the checkout: %w", err)
	}
	dir, err := filepath.EvalSymlinks(filepath.Join(src, output))
	if err != nil || dir != src && !strings.HasPrefix(dir, src+"/") {
		return nil // packing reports the error
	}
	if st, err := os.Stat(dir); err != nil || !st.IsDir() {
		return nil // a single file cannot refer to other files of the output
	}
	r := relocation{system: w.box.sees, gone: []string{src, ws.src(), ws.cache, ws.home(), ws.tmp()}}
	seen := src
	if w.box.sandboxed() {
		seen, r.gone = inSrc, []string{inSrc, inCache, inHome, inTmp}
	}
	r.folder = seen + strings.TrimPrefix(dir, src)
	if r.root, err = os.OpenRoot(dir); err != nil {
		return fmt.Errorf("opening the output: %w", err)
	}
	defer func() { err = errors.Join(err, r.root.Close()) }()
	plain := ws.kept.plainDirs(src, func(base string) bool { return r.textChange(base) != nil })
	if err := fs.WalkDir(r.root.FS(), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || ctx.Err() != nil {
			return errors.Join(err, context.Cause(ctx))
		}
		if d.IsDir() && plain[filepath.Join(dir, name)] {
			return fs.SkipDir
		}
		if err := r.mend(name, d); err != nil {
			r.note("%s refers to the build directory and cannot be rewritten: %v", name, err)
		}
		return nil
	}); err != nil {
		return fmt.Errorf("relocating %s: %w", output, err)
	}
	if r.scripts > 0 {
		log.printf("%d files referred to the build directory: rewritten to work wherever the release is installed", r.scripts)
	}
	for _, n := range r.notes[:min(len(r.notes), maxRelocateNotes)] {
		log.printf("%s", n)
	}
	if more := len(r.notes) - maxRelocateNotes; more > 0 {
		log.printf("and %d more like these", more)
	}
	return nil
}

func (r *relocation) note(format string, args ...any) {
	r.notes = append(r.notes, fmt.Sprintf(format, args...))
}

// inside converts an absolute build path to one relative to the output. ok is false if it lies outside.
func (r *relocation) inside(p string) (name string, ok bool) {
	p = path.Clean(p)
	if p == r.folder {
		return ".", true
	}
	return strings.CutPrefix(p, r.folder+"/")
}

// lost reports whether p is in a build directory that does not exist on machines.
func (r *relocation) lost(p string) bool {
	for _, dir := range r.gone {
		if strings.HasPrefix(p, dir+"/") {
			return true
		}
	}
	return false
}

func (r *relocation) mend(name string, d fs.DirEntry) error {
	switch change := r.textChange(path.Base(name)); {
	case d.Type() == fs.ModeSymlink:
		return r.mendLink(name)
	case !d.Type().IsRegular():
		return nil
	case change != nil:
		return r.mendText(name, change)
	}
	info, err := d.Info()
	if err != nil || info.Mode()&0o111 == 0 {
		return err
	}
	return r.mendScript(name, info.Mode().Perm())
}

// textChange returns the function that rewrites files with this name, or nil.
func (r *relocation) textChange(base string) func(name, text string) string {
	switch {
	case base == "activate":
		return r.activate
	case strings.HasSuffix(base, ".pth"):
		return r.pathFile
	case strings.HasPrefix(base, "__editable__") && strings.HasSuffix(base, "_finder.py"):
		return r.finder
	}
	return nil
}

// mendLink makes an absolute symlink within the output relative. A symlink to a system program, which a release cannot
// contain, becomes a script that runs the program with the link's path as argv[0]. Python finds its virtual environment
// from that path.
func (r *relocation) mendLink(name string) error {
	target, err := r.root.Readlink(name)
	if err != nil || !path.IsAbs(target) {
		return err
	}
	if to, ok := r.inside(target); ok {
		if to, err = filepath.Rel(path.Dir(name), to); err != nil {
			return err
		}
		r.scripts++
		return errors.Join(r.root.Remove(name), r.root.Symlink(to, name))
	}
	if strings.ContainsAny(target, "'\n") || !r.system(path.Clean(target)) || !isProgram(target) {
		return nil // packing refuses it, and says why
	}
	r.note("%s will run the target machine's %s", name, target)
	return r.replace(name, 0o755, strings.NewReader("#!/bin/bash\nexec -a \"$0\" '"+target+"' \"$@\"\n"))
}

// isProgram tells programs from libraries, which may be executable too.
func isProgram(file string) bool {
	st, err := os.Stat(file)
	return err == nil && st.Mode().IsRegular() && st.Mode()&0o111 != 0 && !strings.Contains(path.Base(file), ".so")
}

// pipShebangRE matches pip's replacement for an overlong shebang line: a shell command that Python parses as a string.
var pipShebangRE = regexp.MustCompile(`^#!/bin/sh\n'''exec' ("[^"\n]+"|[^\s"]+)([^"\n]*) "\$0" "\$@"\n`)

var shebangRE = regexp.MustCompile(`^#![ \t]*(/\S+)([^\n]*)\n`)

// mendScript rewrites a shebang line to find the interpreter relative to the script.
func (r *relocation) mendScript(name string, mode fs.FileMode) (err error) {
	f, err := r.root.Open(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	in := bufio.NewReaderSize(f, relocateHeadBytes)
	if begin, _ := in.Peek(2); string(begin) != "#!" {
		return nil
	}
	head, _ := in.Peek(relocateHeadBytes) // an error means that the file is shorter
	m := pipShebangRE.FindSubmatch(head)
	if m == nil {
		m = shebangRE.FindSubmatch(head)
	}
	if m == nil {
		return nil
	}
	program, args := strings.Trim(string(m[1]), `"`), strings.TrimSpace(string(m[2]))
	to, ok := r.inside(program)
	if !ok {
		if r.lost(program) {
			r.note("%s needs the interpreter %s, which is not in the output and will not exist on any machine", name, program)
		}
		return nil
	}
	if to, err = filepath.Rel(path.Dir(name), to); err != nil {
		return err
	}
	if args != "" {
		args += " "
	}
	line := fmt.Sprintf(`#!/usr/bin/env -S sh -c 'exec "$(dirname "$(readlink -f "$0")")/%s" %s"$0" "$@"'`, to, args)
	if strings.ContainsAny(to+args, "'\"\\$`") || len(line) > maxShebangBytes {
		return errors.New("the path to its interpreter is too long or has unusual characters")
	}
	if _, err := in.ReadString('\n'); err != nil { // the rest stays, and its lines keep their numbers
		return err
	}
	r.scripts++
	return r.replace(name, mode, io.MultiReader(strings.NewReader(line+"\n"), in))
}

// mendText applies change to the content of a file of up to relocateTextBytes.
func (r *relocation) mendText(name string, change func(name, text string) string) error {
	info, err := r.root.Lstat(name)
	if err != nil || info.Size() > relocateTextBytes {
		return err
	}
	b, err := r.root.ReadFile(name)
	if err != nil {
		return err
	}
	text := change(name, string(b))
	if text == string(b) {
		return nil
	}
	r.scripts++
	return r.replace(name, info.Mode().Perm(), strings.NewReader(text))
}

// activate rewrites the activate script of a virtual environment. Only bash gives a sourced script its own path. Other
// shells use a path relative to the release directory, in which apps start.
func (r *relocation) activate(name, text string) string {
	set := regexp.MustCompile(`(?m)^(\s*(?:export )?VIRTUAL_ENV=)["']?` + regexp.QuoteMeta(r.folder) + `(?:/[^"'\n]*)?["']?$`)
	return set.ReplaceAllStringFunc(text, func(line string) string {
		return set.FindStringSubmatch(line)[1] + `"$(cd "$(dirname "${BASH_SOURCE:-` + name + `}")/.." && pwd)"`
	})
}

// pathFile rewrites a .pth file. Python resolves its relative entries against the file's directory.
func (r *relocation) pathFile(name, text string) string {
	lines := strings.SplitAfter(text, "\n")
	for i, line := range lines {
		if to, ok := r.inside(strings.TrimSpace(line)); ok && path.IsAbs(line) {
			if to, err := filepath.Rel(path.Dir(name), to); err == nil {
				lines[i] = to + "\n"
			}
		}
	}
	return strings.Join(lines, "")
}

// finder rewrites the module that setuptools generates for `pip install --editable`, which has package directories as
// string literals.
func (r *relocation) finder(name, text string) string {
	quoted := regexp.MustCompile(`'` + regexp.QuoteMeta(r.folder) + `(?:/[^'\\\n]*)?'`)
	return quoted.ReplaceAllStringFunc(text, func(s string) string {
		to, ok := r.inside(strings.Trim(s, "'"))
		if !ok {
			return s
		}
		to, err := filepath.Rel(path.Dir(name), to)
		if err != nil {
			return s
		}
		return `__import__('os').path.abspath(__file__ + '/../` + to + `')`
	})
}

// replace renames a new file over name. Writing in place would also change its hard links, such as those in the build
// cache.
func (r *relocation) replace(name string, mode fs.FileMode, content io.Reader) error {
	fresh := name + ".starling"
	f, err := r.root.OpenFile(fresh, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	err = errors.Join(err, f.Chmod(mode), f.Close())
	if err == nil {
		err = r.root.Rename(fresh, name)
	}
	if err != nil {
		return errors.Join(err, r.root.Remove(fresh))
	}
	return nil
}
