package scaffold

import (
	"cmp"
	"path"
	"regexp"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

// config returns the first group of a pattern in a tool's JavaScript configuration.
func (r repo) config(tool, pattern string) string {
	names := []string{"." + tool + ".js"}
	for _, extension := range []string{"js", "mjs", "cjs", "ts", "mts"} {
		names = append(names, tool+".config."+extension)
	}
	_, group := r.find(names, pattern)
	return group
}

// setting returns a key's value in a tool's configuration, if it is a literal string.
func (r repo) setting(tool, key string) string {
	return r.config(tool, `\b`+key+`["']?: *["']([\w.:/-]+)["']`)
}

// detectFramework decides how the output of a JavaScript framework is served.
func (a *App) detectFramework(r repo, p *packageJSON) {
	switch {
	case p.uses("next") && (r.setting("next", "output") == "export" || strings.Contains(p.Scripts["build"], "next export")):
		a.serveFiles(cmp.Or(r.setting("next", "distDir"), "out"), "")
	case p.uses("next"):
		a.useServer("Next.js", "next start")
	case p.uses("@sveltejs/kit"):
		a.detectSvelteKit(r, p)
	case p.uses("astro"):
		a.detectAstro(r, p)
	case p.olderThan("nuxt", 3):
		a.useServer("Nuxt", "nuxt start")
	case p.uses("nuxt") && (strings.Contains(p.Scripts["build"], "nuxt generate") || strings.Contains(p.Scripts["build"], "nuxi generate")):
		a.serveFiles(".output/public", "200.html")
	case p.uses("nuxt"):
		a.buildEnv["NITRO_PRESET"] = "node-server"
		a.useServer("Nuxt", "node .output/server/index.mjs")
	case p.uses("@remix-run/dev"):
		a.detectRemix(r, p, "Remix", "@remix-run/serve", "remix-serve")
	case p.uses("@react-router/dev"):
		a.detectRemix(r, p, "React Router", "@react-router/serve", "react-router-serve")
	case a.web == "" && p.Scripts["build"] != "":
		a.detectSiteBuilder(r, p)
	}
}

// useServer starts a framework's server, which reads PORT, unless the start script runs another.
func (a *App) useServer(kind, command string) {
	if a.Kind = kind; a.web == "" || strings.Contains(strings.ReplaceAll(a.web+" "+a.script, " ./", " "), command) {
		a.web, a.usesPort = cmp.Or(a.web, command), true
	}
}

func (a *App) detectSvelteKit(r repo, p *packageJSON) {
	imported := r.config("svelte", `adapter-(\w+)["']`)
	uses := func(adapter string) bool {
		return imported == adapter || imported == "" && p.uses("@sveltejs/adapter-"+adapter)
	}
	switch {
	case uses("node") || a.web != "":
		a.useServer("SvelteKit", "node "+cmp.Or(r.setting("svelte", "out"), "build"))
		a.notef("Set ORIGIN in deploy.env to the site's public URL, or SvelteKit may refuse form submissions.")
	case uses("static"):
		a.serveFiles(cmp.Or(r.setting("svelte", "pages"), "build"), r.setting("svelte", "fallback"))
	default:
		tool := "vite"
		if strings.Contains(p.Scripts["build"], "svelte-kit build") { // before 1.0
			tool = "svelte-kit"
		}
		a.useServer("SvelteKit", tool+" preview --host 127.0.0.1 --port $PORT")
		a.notef("The app's adapter builds no Node.js server, so this file runs its preview server. " +
			"For production, use @sveltejs/adapter-node in svelte.config.js and run starling init --force.")
	}
}

func (a *App) detectAstro(r repo, p *packageJSON) {
	dir := cmp.Or(r.setting("astro", "outDir"), "dist")
	if !p.uses("@astrojs/node") && r.config("astro", `\badapter *:`) == "" {
		if a.web == "" {
			a.serveFiles(dir, "")
		}
		return
	}
	if a.web == "" && (!p.uses("@astrojs/node") || r.setting("astro", "mode") == "middleware") {
		a.notef("The app's adapter builds no server that starts by itself. Before you deploy, run npx astro add node, and use its standalone mode.")
	}
	a.env["HOST"] = "127.0.0.1" // the default, localhost, may be IPv6 only
	a.useServer("Astro", "node "+path.Join(dir, "server/entry.mjs"))
}

// detectRemix handles Remix and its successor, React Router's framework mode.
func (a *App) detectRemix(r repo, p *packageJSON, kind, serverPackage, server string) {
	const clientOnly = `\bssr: *false`
	if r.config("react-router", clientOnly)+r.config("vite", clientOnly) != "" {
		a.serveFiles("build/client", indexPage)
		return
	}
	if a.web == "" && !p.uses(serverPackage) {
		a.notef("The app has no Node.js server. Install %s and remove any hosting provider's adapter before you deploy.", serverPackage)
	}
	a.useServer(kind, server+" build/server/index.js")
}

var outputOptionRE = lazyregexp.New(`\b(?:vite|parcel|eleventy)\b[^&;]* (?:--outDir|--dist-dir|--out-dir|--output|-d)[ =]([\w./-]+)`)

// siteBuilder is a tool that builds only files.
type siteBuilder struct{ name, dir, fallback string }

func (a *App) detectSiteBuilder(r repo, p *packageJSON) {
	tool := r.siteBuilder(p)
	if tool.name == "" {
		return
	}
	if server, _ := r.find(r.servers(".js", ".mjs", ".cjs"), `\.static\(.*\b`+regexp.QuoteMeta(path.Base(tool.dir))+`\b`); server != "" {
		a.web = "node " + shellQuote(server)
		return
	}
	a.serveFiles(tool.dir, tool.fallback)
	if a.site.builder = tool.name; tool.name == "vite" {
		a.noteUnbundledFiles(r)
	}
}

// siteBuilder returns the package's tool, if it has one. Site generators come first, because they use the bundlers.
func (r repo) siteBuilder(p *packageJSON) siteBuilder {
	_, vitepressRoot := r.find([]string{"package.json"}, `vitepress build (\w[\w/-]*)`)
	for _, tool := range []siteBuilder{
		{"@11ty/eleventy", cmp.Or(r.setting("eleventy", "output"), "_site"), ""},
		{"@docusaurus/core", "build", ""},
		{"gatsby", "public", ""},
		{"hexo", "public", ""},
		{"vitepress", path.Join(vitepressRoot, ".vitepress/dist"), ""},
		{"@angular/cli", r.angularOutput(), indexPage},
		{"react-scripts", "build", indexPage},
		{"@vue/cli-service", cmp.Or(r.setting("vue", "outputDir"), "dist"), indexPage},
		{"vite", path.Join(r.setting("vite", "root"), cmp.Or(r.setting("vite", "outDir"), "dist")), indexPage},
		{"parcel", "dist", indexPage},
		{"parcel-bundler", "dist", indexPage},
		{"webpack", cmp.Or(r.config("webpack", `\bpath: *[\w.]+\(__dirname, *["']([\w./-]+)["']\)`), "dist"), indexPage},
	} {
		if tool.name == "webpack" && r.siteDir() != "" && !p.uses("html-webpack-plugin") && !p.uses("copy-webpack-plugin") {
			break // webpack writes no page, so the existing one loads its output
		}
		if p.uses(tool.name) {
			if m := outputOptionRE().FindStringSubmatch(p.Scripts["build"]); m != nil {
				tool.dir = m[1]
			}
			return tool
		}
	}
	return siteBuilder{}
}

func (r repo) angularOutput() string {
	workspace := []string{"angular.json"}
	_, project := r.find(workspace, `"projects":\s*\{\s*"([^"]+)"`)
	_, dir := r.find(workspace, `"outputPath":\s*(?:\{\s*"base":\s*)?"([^"]+)"`)
	dir = cmp.Or(dir, path.Join("dist", project))
	if text := r.read(workspace[0]); strings.Contains(text, `:application"`) && !strings.Contains(text, `"browser": ""`) {
		return path.Join(dir, "browser")
	}
	return dir
}

// standalone is where a standalone server of Next.js is built, and where its hashed files are after the build.
type standalone struct{ dir, static string }

// completeStandalone copies the files that Next.js leaves out of the directory of its standalone server.
func (a *App) completeStandalone(r repo, p *packageJSON) {
	dist, start := path.Clean(cmp.Or(r.setting("next", "distDir"), ".next")), a.web+" "+a.script
	m := regexp.MustCompile(`((?:[\w.-]+/)*)` + regexp.QuoteMeta(dist) + `/standalone[\w./-]*?(?:/| *&& *node +(?:\./)?)server\b`).FindStringSubmatch(start)
	a.usesPort = a.usesPort || m != nil
	if m == nil || path.Clean(m[1]) == "." && !p.uses("next") || strings.Contains(start, "next build") { // the server's directory is unknown, or replaced at each start
		if m != nil || r.setting("next", "output") == "standalone" && !strings.Contains(start, "next start") {
			a.remarkf("If the app starts Next.js's standalone server, copy %s/static and public beside its server.js after next build. Otherwise those files answer 404.", dist)
		}
		return
	}
	server, _, _ := strings.Cut(strings.TrimSuffix(m[0], "server"), "&")
	scripts := start + p.Scripts[p.buildScript()] + p.Scripts["postbuild"]
	a.standalone = &standalone{m[1], path.Join(m[1], dist, "static")}
	if strings.Contains(strings.ReplaceAll(scripts, " ./", " "), "mv "+a.standalone.static) {
		a.standalone.static = path.Join(strings.TrimSpace(server), dist, "static")
	}
	for _, dir := range []string{dist + "/static", "public"} {
		from, to := path.Join(m[1], dir), path.Join(strings.TrimSpace(server), dir)
		if !strings.Contains(scripts, from) && (dir != "public" || r.has(from)) { // another script may still move or link it
			a.build = append(a.build, "if [ -d "+from+" ] && [ ! -L "+to+" ]; then mkdir -p "+to+" && cp -R "+from+"/. "+to+"; fi")
		}
	}
}
