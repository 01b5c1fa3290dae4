package scaffold

import (
	"cmp"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

type packageJSON struct {
	Main            string
	PackageManager  string
	Workspaces      json.RawMessage
	Scripts         map[string]string
	Dependencies    map[string]string
	DevDependencies map[string]string
}

func (p *packageJSON) uses(name string) bool {
	return p.Dependencies[name]+p.DevDependencies[name] != ""
}

// readPackage never returns a nil package.
func (r repo) readPackage() (*packageJSON, error) {
	var p packageJSON
	if err := json.Unmarshal([]byte(r.read("package.json")), &p); err != nil {
		return &p, fmt.Errorf("package.json: %w", err)
	}
	return &p, nil
}

// olderThan reports whether the project depends on a package in a major version below the given one.
func (p *packageJSON) olderThan(name string, major int) bool {
	first, _, _ := strings.Cut(strings.TrimLeft(cmp.Or(p.Dependencies[name], p.DevDependencies[name]), "^~=v"), ".")
	n, err := strconv.Atoi(first)
	return err == nil && n < major
}

// script returns the first of the names that is a script.
func (p *packageJSON) script(names ...string) string {
	for _, name := range names {
		if p.Scripts[name] != "" {
			return name
		}
	}
	return ""
}

func (p *packageJSON) buildScript() string { return p.script("heroku-postbuild", "build") }

var (
	developmentServerRE = lazyregexp.New(`(?:^|[ /])(?:vite|vitepress|astro|parcel|webpack|webpack-dev-server|eleventy|gatsby|docusaurus|hexo|wrangler|live-server|` +
		`(?:react-scripts|react-app-rewired|craco)(?: --\S+)* start|(?:ng|vue-cli-service) serve|(?:next|nuxt|nuxi) (?:dev|preview)|(?:next|nuxt)$)(?: |$)`)
	previewRE      = lazyregexp.New(`\b(?:concurrently|npm-run-all|run-[ps]|gulp|grunt|http-server|http\.server|SimpleHTTPServer|watch|npx serve)\b`)
	rebuildRE      = lazyregexp.New(`^(?:npm|pnpm|yarn)(?: run)? build *&& *`)
	nodemonRE      = lazyregexp.New(`^(?:\S*/)?nodemon +((?:\./)?\w[\w/-]*(?:\.[cm]?js)?) *$`)
	scriptAliasRE  = lazyregexp.New(`\b(?:npm|pnpm|yarn)(?: run| run-script)? ([\w:-]+)(?: -[^&;]*)?$`)
	devScriptRE    = lazyregexp.New(`^((?:npx )?tsc *&& *)?(?:npx )?(node|tsx|ts-node)(?: watch| --watch)? ([\w./][\w./-]*)$`)
	portOptionRE   = lazyregexp.New(`( (?:-p|--port)[ =])\d+\b`)
	knownServerRE  = lazyregexp.New(`\b(?:(?:next|nuxt|fastify) start|remix-serve|react-router-serve|http-server|sirv)\b|^serve\b`)
	builtPageRE    = lazyregexp.New(`\.html +(?:\./)?(dist|build|out)\b|\b(dist|build|out)/index\.html`)
	otherRuntimeRE = lazyregexp.New(`\b(?:yarn|pnpm|bun|deno)\b`)
)

func (a *App) detectNode(r repo) error {
	p, err := r.readPackage()
	if err != nil {
		return err
	}
	a.Kind = "Node.js"
	a.build = a.nodeBuild(r, p, p.buildScript())
	if p.startsDevelopmentServer(a.web) {
		a.notef("The Procfile's web command starts a development server, which can publish the source code, so this file does not use it.")
		a.web, a.usesPort = "", false
	}
	a.script = p.resolve(a.web)
	if a.web == "" {
		a.useStartScript(r, p)
		a.detectFramework(r, p)
	}
	if a.web == "" && a.site == nil {
		a.findEntry(r, p)
	}
	if a.site != nil {
		a.checkBaseURL(r, p)
	}
	if a.onlyServesFiles() {
		return nil
	}
	a.completeStandalone(r, p)
	a.env["NODE_ENV"], a.env["PATH"] = "production", "node_modules/.bin:$PATH"
	a.notef("Machines need Node.js, in the same major version as the workers.")
	if tool := otherRuntimeRE().FindString(strings.Join([]string{a.web, a.release, a.script}, " ")); tool != "" {
		a.notef("Machines and workers need %s, which the app's commands call.", tool)
	}
	return nil
}

// nodeBuild returns the commands that build a package, and sets the variables that they need.
func (a *App) nodeBuild(r repo, p *packageJSON, script string) []string {
	m := r.workspace().manager()
	steps := []string{a.installCommand(r.workspace(), p, m)}
	if steps[0] == "npm install" && len(p.Dependencies)+len(p.DevDependencies) > 1 { // only the registry knows whether their peer dependencies conflict
		steps[0] = "(npm install || npm install --legacy-peer-deps)"
	}
	if p.DevDependencies["cypress"] != "" { // a build does not need the test runner's browser
		a.buildEnv["CYPRESS_INSTALL_BINARY"] = "0"
	}
	if p.DevDependencies["chromedriver"] != "" {
		a.buildEnv["CHROMEDRIVER_SKIP_DOWNLOAD"] = "true"
	}
	a.useNodeModules(m)
	if script != "" {
		steps = append(steps, m.command+" run "+shellQuote(script))
	}
	if p.uses("react-scripts") { // it fails on warnings in CI, and takes its URL prefix from "homepage"
		a.buildEnv["CI"], a.buildEnv["PUBLIC_URL"] = "false", "/"
	}
	if p.olderThan("webpack", 5) || p.olderThan("next", 12) || p.olderThan("nuxt", 3) || p.olderThan("react-scripts", 5) || p.olderThan("@vue/cli-service", 5) { // webpack 4 hashes with MD4
		a.buildEnv["NODE_OPTIONS"] = "--openssl-legacy-provider"
	}
	if _, version := r.find([]string{"package.json"}, `"engines"\s*:\s*\{[^}]*"node"\s*:\s*"([^"]+)"`); version != "" {
		a.notef("package.json asks for Node.js %s. Starling uses the version that is installed.", version)
	}
	return steps
}

// useStartScript takes the web command from the package's scripts, unless they start a development server.
// A plain command runs without npm, which would stay in memory and repeat the stop signal.
func (a *App) useStartScript(r repo, p *packageJSON) {
	name := p.script("start:prod", "start")
	script := rebuildRE().ReplaceAllString(p.Scripts[name], "") // the worker has built it
	script = nodemonRE().ReplaceAllString(script, "node $1")    // nodemon keeps running after a crash
	resolved := p.resolve(script)
	if name == "" || p.startsDevelopmentServer(script) || p.onlyPreviews(r, resolved) {
		return
	}
	a.script, a.usesPort = p.Scripts["pre"+name]+" "+script+" "+resolved, knownServerRE().MatchString(resolved)
	readsNPM, _ := r.find(r.sources(".js", ".mjs", ".cjs", ".ts"), `\bnpm_(?:package|config|lifecycle)_`)
	switch {
	case needsNoShellRE().MatchString(script) && p.script("pre"+name, "post"+name) == "" && readsNPM == "":
		if a.web = portOptionRE().ReplaceAllString(script, "${1}$$PORT"); a.web != script {
			a.script = a.web
		}
	case name == "start":
		a.web = "npm start"
	default:
		a.web = "npm run " + name
	}
}

// maxScriptDepth bounds a chain of scripts that call each other.
const maxScriptDepth = 5

// resolve replaces a call of a script at the end of a command with that script.
func (p *packageJSON) resolve(command string) string {
	for range maxScriptDepth {
		if m := scriptAliasRE().FindStringSubmatch(command); m != nil && p.Scripts[m[1]] != "" {
			command = strings.TrimSuffix(command, m[0]) + p.Scripts[m[1]]
		}
	}
	return command
}

func (p *packageJSON) startsDevelopmentServer(command string) bool {
	command = p.resolve(command)
	return developmentServerRE().MatchString(command[strings.LastIndexAny(command, "&;")+1:])
}

// onlyPreviews reports whether a package has no server of its own, and its start script is for development.
func (p *packageJSON) onlyPreviews(r repo, script string) bool {
	previews := previewRE().MatchString(script) || slices.ContainsFunc([]string{"browser-sync", "lite-server", "live-server", "gulp-connect"}, p.uses)
	if !previews || r.siteDir() == "" && p.buildScript() == "" {
		return false
	}
	server, _ := r.find(r.sources(".js", ".mjs", ".cjs", ".ts", ""), `\.listen\(`)
	return server == ""
}

// findEntry handles a package without a start script or a framework.
func (a *App) findEntry(r repo, p *packageJSON) {
	entries := []string{strings.TrimPrefix(p.Main, "./"), "server.js", "app.js", "index.js"}
	server, _ := r.find(slices.Concat(entries, []string{"main.js", "src/server.js", "src/app.js", "src/index.js", "server/index.js"}), `\.listen\(`)
	if other := r.plainServer(); server == "" && !strings.HasSuffix(other, ".py") {
		server = other
	}
	hasFramework := slices.ContainsFunc([]string{"express", "koa", "fastify", "hono", "@hapi/hapi"}, func(name string) bool { return p.Dependencies[name] != "" })
	if dir := r.siteDir(); server == "" && !hasFramework && dir != "" && len(a.workers) == 0 {
		script := p.Scripts["build"]
		if m := builtPageRE().FindStringSubmatch(script + " " + r.read(path.Clean(script[strings.LastIndex(script, " ")+1:]))); m != nil { // also the file that it runs
			dir = m[1] + m[2]
		}
		if a.serveFiles(dir, ""); p.Scripts["build"] != "" {
			a.notef("The build tool is unknown. Check that build.output is the directory of the built site.")
		} else if len(p.Dependencies) == 0 && a.onlyServesFiles() {
			a.build, a.offline = nil, true
		}
	} else if entry := cmp.Or(server, r.first(entries...)); entry != "" {
		a.web = "node " + shellQuote(entry)
	} else if m := devScriptRE().FindStringSubmatch(p.Scripts[p.script("serve", "server", "dev")]); m != nil {
		if a.web = m[2] + " " + m[3]; m[1] != "" && p.buildScript() == "" {
			a.build = append(a.build, "npx tsc")
		}
	}
}

// useNodeModules turns off Yarn's Plug'n'Play, whose packages plain node cannot load.
func (a *App) useNodeModules(m manager) {
	if strings.Contains(m.frozen, "--immutable") {
		a.buildEnv["YARN_NODE_LINKER"] = "node-modules"
	}
}
