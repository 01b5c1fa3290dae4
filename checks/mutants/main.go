// Command mutants tests the tests: it makes small changes to the lines that differ from a commit, and lists those
// that no test notices. docs/contributing/testing.md describes its use.
//
// All mutants of a package are compiled into one test program through Go's -overlay, and a variable selects one
// (mutant schemata). A mutant runs only against the tests in which it changes a value, so most take milliseconds.
//
// main.go selects the lines and reports, instrument.go inserts the mutants, and run.go runs the tests.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/tools/go/packages"
)

// equivalentFile lists a package's mutants that change no behaviour, each followed by an indented line with the reason.
const equivalentFile = "testdata/equivalent-mutants.txt"

type options struct {
	since                     string
	users, integration, again bool
}

type mutant struct {
	id, line       int
	name           string // file, function and change; unique in its package, and independent of line numbers
	reached, found bool
}

func main() {
	var o options
	flag.StringVar(&o.since, "since", "HEAD", "mutate the lines that differ from this `commit`")
	flag.BoolVar(&o.users, "users", true, "also run the tests of the packages that import a mutated one")
	flag.BoolVar(&o.integration, "integration", false, "run the default tier instead of the unit tier")
	flag.BoolVar(&o.again, "again", false, "do not try the mutants that the last run found")
	flag.Parse()
	if err := o.run(os.Stdout, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// run mutates the files that git's pathspecs select, one package at a time.
func (o options) run(out io.Writer, paths []string) error {
	changes, err := changedLines(o.since, paths)
	if err != nil {
		return err
	}
	dirs := map[string]bool{}
	for file := range changes {
		dirs["./"+filepath.Dir(file)] = true
	}
	var failures error
	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		mutants, err := o.test(dir, changes)
		if err != nil {
			return fmt.Errorf("%s: %w", dir, err)
		}
		failures = errors.Join(failures, report(out, dir, mutants))
	}
	return failures
}

var hunkRE = regexp.MustCompile(`(?m)^\+\+\+ b/(.*)$|^@@ \S+ \+(\d+)(?:,(\d+))? @@`)

// changedLines returns the added and changed lines of the source files that git tracks.
func changedLines(since string, paths []string) (map[string]map[int]bool, error) {
	list, err := output("git", append([]string{"ls-files", "--"}, paths...)...)
	if err != nil {
		return nil, err
	}
	selected := strings.Split(list, "\n")
	// With paths, git would take a file that moved there for a new one.
	diff, err := output("git", "diff", "--no-ext-diff", "--no-color", "--src-prefix=a/", "--dst-prefix=b/", "-M", "-l0", "-U0", "--diff-filter=d", since, "--", "*.go")
	changes, file := map[string]map[int]bool{}, ""
	for _, m := range hunkRE.FindAllStringSubmatch(diff, -1) {
		if m[1] != "" {
			file = m[1]
		} else if slices.Contains(selected, file) && !strings.HasSuffix(file, "_test.go") && !strings.Contains(file, "testdata/") {
			first, _ := strconv.Atoi(m[2]) // digits
			count, omitted := strconv.Atoi(m[3])
			if omitted != nil {
				count = 1
			}
			if changes[file] == nil {
				changes[file] = map[int]bool{}
			}
			for line := range count {
				changes[file][first+line] = true
			}
		}
	}
	return changes, err
}

// test tries a package's mutants with its own tests, and then with those of its users.
func (o options) test(dir string, changes map[string]map[int]bool) ([]*mutant, error) {
	work, err := filepath.Abs(filepath.Join("bin", "_mutants", dir))
	if err != nil {
		return nil, err
	}
	overlay, state := filepath.Join(work, "overlay.json"), filepath.Join(work, "found.txt")
	path, mutants, err := writeOverlay(overlay, dir, changes)
	if err != nil {
		return nil, err
	}
	if o.again {
		found, err := readLines(state)
		if err != nil {
			return nil, err
		}
		for _, m := range mutants {
			m.found = slices.Contains(found, m.name)
		}
	}
	suites, err := o.testedBy(path)
	for _, suite := range suites {
		if err == nil && slices.ContainsFunc(mutants, func(m *mutant) bool { return !m.found }) {
			err = try(suite, overlay, !o.integration, mutants)
		}
	}
	var found []byte
	for _, m := range mutants {
		if m.found {
			found = fmt.Appendln(found, m.name)
		}
	}
	return mutants, errors.Join(err, os.WriteFile(state, found, 0o644))
}

// writeOverlay instruments the package in dir, and returns its import path and mutants.
func writeOverlay(overlay, dir string, changes map[string]map[int]bool) (path string, mutants []*mutant, err error) {
	loaded, err := packages.Load(&packages.Config{Mode: packages.LoadSyntax}, dir)
	if err != nil {
		return "", nil, err
	}
	pkg, replace, names := loaded[0], map[string]string{}, map[string]int{}
	if len(pkg.Errors) > 0 {
		return "", nil, pkg.Errors[0]
	}
	err = os.MkdirAll(filepath.Dir(overlay), 0o755)
	for _, syntax := range pkg.Syntax {
		file := pkg.Fset.File(syntax.Pos())
		base := filepath.Base(file.Name())
		lines := changes[filepath.Join(dir, base)]
		if len(lines) == 0 {
			continue
		}
		source, readErr := os.ReadFile(file.Name())
		if readErr != nil {
			return "", nil, readErr
		}
		in := instrumenter{info: pkg.TypesInfo, file: file, source: source, changed: func(line int) bool { return lines[line] }}
		in.add = func(line int, function, change string) int {
			name := fmt.Sprintf("%s %s: %s", base, function, change)
			if names[name]++; names[name] > 1 {
				name += fmt.Sprint(" #", names[name])
			}
			mutants = append(mutants, &mutant{id: len(mutants) + 1, line: line, name: name})
			return len(mutants)
		}
		replace[file.Name()] = filepath.Join(filepath.Dir(overlay), base)
		err = errors.Join(err, os.WriteFile(replace[file.Name()], in.instrument(syntax), 0o644))
	}
	text, encodeErr := json.Marshal(map[string]any{"Replace": replace})
	return pkg.PkgPath, mutants, errors.Join(err, encodeErr, os.WriteFile(overlay, text, 0o644))
}

// testedBy returns the directories whose tests are run: the package's own first.
func (o options) testedBy(path string) (dirs []string, err error) {
	list, err := output("go", "list", "-f", `{{if or .TestGoFiles .XTestGoFiles}}{{.Dir}}	{{.ImportPath}}	{{join .Imports " "}}{{end}}`, "./...")
	for line := range strings.Lines(list) {
		switch columns := strings.Split(line, "\t"); {
		case len(columns) != 3:
		case columns[1] == path:
			dirs = slices.Insert(dirs, 0, columns[0])
		case o.users && slices.Contains(strings.Fields(columns[2]), path):
			dirs = append(dirs, columns[0])
		}
	}
	return dirs, err
}

// report lists the survivors, and fails if they are more than a tenth of the mutants that change behaviour.
func report(out io.Writer, dir string, mutants []*mutant) error {
	listed, err := readLines(filepath.Join(dir, equivalentFile))
	var text []byte
	var found, equivalent, survived int
	for _, m := range mutants {
		switch {
		case m.found:
			found++
		case slices.Contains(listed, m.name):
			equivalent++
		default:
			survived++
			text = fmt.Appendf(text, "%-11s line %-4d %s\n", map[bool]string{true: "not noticed", false: "not reached"}[m.reached], m.line, m.name)
		}
	}
	_, writeErr := fmt.Fprintf(out, "%s%s: %d of %d mutants found; %d more are equivalent\n", text, dir, found, found+survived, equivalent)
	if survived*10 > found+survived {
		err = errors.Join(err, fmt.Errorf("%s: the tests find fewer than 9 in 10 mutants", dir))
	}
	return errors.Join(err, writeErr)
}

// readLines returns nothing for a missing file.
func readLines(name string) ([]string, error) {
	text, err := os.ReadFile(name)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return strings.Split(string(text), "\n"), err
}
