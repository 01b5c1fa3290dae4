package scaffold

import (
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

var parentRE = lazyregexp.New(`(?:\.\./|["']\.\.["'],? *)+|\bcd \.\.|"workspace:`)

// refersToParent reports whether code or configuration names a path above the app's directory.
func (r repo) refersToParent() bool {
	names := r.sources(".json", ".mod", ".toml", ".txt", ".sh", ".js", ".mjs", ".cjs", ".jsx", ".ts", ".tsx", ".vue", ".css", ".scss", ".py", "")
	return slices.ContainsFunc(names, func(name string) bool {
		return slices.ContainsFunc(parentRE().FindAllString(r.read(name), -1), func(up string) bool {
			return max(1, strings.Count(up, "..")) > strings.Count(name, "/")
		})
	})
}

// deployWorkspace makes the workspace at root the artifact, because it holds the member's dependencies.
func (a *App) deployWorkspace(root, member string) {
	up := strings.Repeat("../", strings.Count(member, "/")+1)
	a.output, a.env["PATH"] = up, strings.Replace(a.env["PATH"], "$PATH", up+"node_modules/.bin:$PATH", 1)
	a.web, a.release = inDirectory(member, a.web), inDirectory(member, a.release)
	a.publishBelow(member)
	for name, script := range a.workers {
		a.workers[name] = inDirectory(member, script)
	}
	a.notef("Machines receive the whole workspace in %q, which holds the app's dependencies. If other members need a build, add it to build.command.", root)
}

// inDirectory returns a shell command that runs script in dir.
func inDirectory(dir, script string) string {
	switch {
	case script == "":
		return ""
	case needsNoShellRE().MatchString(script):
		return "cd " + shellQuote(dir) + " && exec " + strings.TrimPrefix(script, "exec ")
	}
	return "cd " + shellQuote(dir) + " || exit; " + script
}

// inSubdirectory adapts an app that is in dir, below the root of its repository.
func (a *App) inSubdirectory(r repo, dir string) {
	p, _ := r.readPackage() // without one, there is no npm or yarn workspace
	workspace := p.Workspaces != nil || r.has("pnpm-workspace.yaml")
	root := r.at(dir).workspace().dir
	if a.shares = a.shares || (workspace || root != dir) && r.has(dir+"/package.json"); !a.shares {
		a.notef("The app is built again only if %s changes. If it uses other files, add them to source.paths.", dir)
	}
	if a.env["NODE_ENV"] != "" && root != dir && a.site == nil {
		a.deployWorkspace(root, strings.TrimPrefix(dir, root+"/"))
	} else if a.env["NODE_ENV"] != "" && workspace {
		a.notef("The repository is a workspace, whose packages are installed outside %s, so this file would deploy a member without them. "+
			"Run starling init at the root instead, with a build script there that builds the app, and this line in a Procfile: web: cd %[1]s && %s", shellQuote(dir), a.web)
	}
}
