package scaffold

import (
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

const maxFrontEnds = 3

// buildFrontEnds adds the JavaScript builds whose output the server needs and the repository lacks. It names the others.
func (a *App) buildFrontEnds(r repo) {
	root, _ := r.readPackage() // a server in another language need not have one
	count := 0
	for _, name := range r.sources(".json") {
		dir := path.Dir(name)
		if path.Base(name) != "package.json" || root.mentions(dir) || dir == "." && (a.Kind == "Rails" || a.env["NODE_ENV"] != "") {
			continue
		}
		sub := r.sub(dir)
		p, _ := sub.readPackage() // an invalid one has no build script
		script := p.assetScript()
		if script == "" || count == maxFrontEnds {
			continue
		}
		count++
		output := outputFileRE().FindStringSubmatch(p.Scripts[script])
		if (output == nil || r.has(path.Join(dir, output[1]))) && !r.lacksEmbeddedFiles() && !r.lacksOutputOf(dir) {
			m := sub.workspace().manager()
			a.notef("build.command does not run the build script of %s. If it makes the app's assets, add: (cd %s && %s %s && %s run %s).",
				name, shellQuote(dir), m.command, m.update, m.command, shellQuote(script))
			continue
		}
		steps := append([]string{"cd " + shellQuote(dir)}, a.nodeBuild(sub, p, script)...)
		a.build, a.offline = slices.Insert(a.build, 0, "("+strings.Join(steps, " && ")+")"), false
	}
}

var outputFileRE = lazyregexp.New(` (?:-o|--output|--outfile)[ =]([\w./-]+\.(?:css|js))\b`)

// assetScript returns the first script, such as build or build:css, that builds and then exits.
func (p *packageJSON) assetScript() string {
	return p.script(slices.DeleteFunc(slices.Sorted(maps.Keys(p.Scripts)), func(name string) bool {
		return !strings.HasPrefix(name, "build") || strings.Contains(name+p.Scripts[name], "watch") || strings.Contains(p.Scripts[name]+" ", " -w ")
	})...)
}

// mentions reports whether the package's own installation or build covers a subdirectory.
func (p *packageJSON) mentions(dir string) bool {
	return dir != "." && (p.Workspaces != nil || strings.Contains(p.Scripts[p.buildScript()]+p.Scripts["postinstall"], dir))
}

var embedRE = lazyregexp.New(`(?m)^//go:embed (?:all:)?(\S+)`)

// lacksEmbeddedFiles reports whether a go:embed pattern matches nothing but placeholders such as .gitkeep.
func (r repo) lacksEmbeddedFiles() bool {
	for _, name := range r.sources(".go") {
		for _, m := range embedRE().FindAllStringSubmatch(r.read(name), -1) {
			if !r.hasContent(path.Join(path.Dir(name), strings.Trim(m[1], `"`))) {
				return true
			}
		}
	}
	return false
}

func (r repo) hasContent(pattern string) bool {
	direct, _ := fs.Glob(r.FS, pattern) // a malformed pattern matches nothing
	nested, _ := fs.Glob(r.FS, pattern+"/[^.]*")
	return len(nested) > 0 || slices.ContainsFunc(direct, func(name string) bool { return path.Base(name)[0] != '.' && r.read(name) != "" })
}

// lacksOutputOf reports whether the code refers to a build directory below dir that is not in the repository.
func (r repo) lacksOutputOf(dir string) bool {
	_, output := r.find(r.sources(".go", ".js", ".mjs", ".cjs", ".ts", ".py", ".rb"), regexp.QuoteMeta(path.Base(dir))+`(?:/|["'], *["'])(dist|build)\b`)
	return output != "" && !r.hasContent(path.Join(dir, output))
}

// installServerPackage installs the dependencies of a server that has its own package.json in a subdirectory.
func (a *App) installServerPackage(r repo) {
	file, isNode := strings.CutPrefix(a.web, "node ")
	dir, _, _ := strings.Cut(path.Clean(file), "/")
	if root, _ := r.readPackage(); isNode && r.has(dir+"/package.json") && !root.mentions(dir) {
		m := r.sub(dir).workspace().manager()
		a.build, a.offline = append(a.build, "(cd "+shellQuote(dir)+" && "+m.command+" "+m.update+")"), false
		a.useNodeModules(m)
	}
}
