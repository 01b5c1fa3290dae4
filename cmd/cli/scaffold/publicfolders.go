package scaffold

import (
	"cmp"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
	"github.com/starlingdeploy/starling/internal/builds/dockerfile"
)

const nginxRoot = "/usr/share/nginx/html"

// publicFolders maps URL prefixes to folders, as deploy.assets does. Their files become public,
// so a server's folder is named only if its framework publishes it.
type publicFolders map[string]string

// hasHTTPProxy reports whether the app file has the proxy that deploy.assets needs.
func (a *App) hasHTTPProxy() bool { return a.serves() && a.fixedPort == "" && !a.plainTCP }

// folderPathRE matches paths that deploy.assets accepts, both as a prefix and as a folder.
var folderPathRE = lazyregexp.New(`^[^*$?#%\\\pC]{1,128}$`)

// publish adds a folder, unless the app file could not name it.
func (a *App) publish(prefix, dir string) {
	prefix, dir = path.Join("/", prefix), path.Clean(dir)
	outside := within(dir, "..") || path.IsAbs(dir) && a.image == nil
	if !outside && folderPathRE().MatchString(prefix) && folderPathRE().MatchString(dir) {
		a.public[prefix] = dir
	}
}

// findPublicFolders names the folders whose files the pages of other releases may ask for.
func (a *App) findPublicFolders(r repo) {
	p, _ := r.readPackage() // an app in another language need not have one
	switch {
	case !a.hasHTTPProxy():
	case a.site != nil:
		a.publishSite(r, cmp.Or(p.framework(), a.site.builder), a.site.dir)
	case a.Kind == "Django":
		a.publishDjango(r)
	case a.Kind == "Rails":
		a.publishRails(r)
	case a.standalone != nil:
		a.publish(r.sub(a.standalone.dir).nextPrefix(), a.standalone.static)
	case a.env["NODE_ENV"] != "":
		a.publishNodeServer(r, p)
	}
}

// framework returns the first package that builds both sites and servers, in the order of detectFramework.
func (p *packageJSON) framework() string {
	names := []string{"next", "@sveltejs/kit", "astro", "nuxt", "@remix-run/dev", "@react-router/dev"}
	if i := slices.IndexFunc(names, p.uses); i >= 0 {
		return names[i]
	}
	return ""
}

// hashedFolder returns where a tool puts files with hashed names, from the root of its public output. Empty: unknown.
func (r repo) hashedFolder(tool string) string {
	switch tool {
	case "next":
		return "_next/static"
	case "@sveltejs/kit":
		if dir := r.subfolder("svelte", "appDir", "_app"); dir != "" {
			return dir + "/immutable"
		}
	case "astro":
		return r.subfolder("astro", "assets", "_astro")
	case "nuxt":
		return r.subfolder("nuxt", "buildAssetsDir", "_nuxt")
	case "vite", "@remix-run/dev", "@react-router/dev":
		if r.config("vite", `\b(?:entry|chunk|asset)FileNames\b`) == "" { // these override assetsDir
			return r.subfolder("vite", "assetsDir", "assets")
		}
	case "vitepress", "@docusaurus/core":
		return "assets"
	case "react-scripts":
		return "static"
	}
	return ""
}

// subfolder returns a setting that names a folder of the output, or nothing if it is computed or names no such folder.
func (r repo) subfolder(tool, key, standard string) string {
	if r.config(tool, `\b`+key+`["']?:`) == "" {
		return standard
	}
	if dir := r.setting(tool, key); !strings.Contains(dir, "..") {
		return path.Join("/", dir)[1:]
	}
	return ""
}

// localPath returns a base URL if it is only a path.
func localPath(url string) string {
	if strings.Contains(url, "//") {
		return ""
	}
	return url
}

// publishSite may name all of dir, because a file server already publishes it.
func (a *App) publishSite(r repo, tool, dir string) {
	hashed := r.hashedFolder(tool)
	a.publish(hashed, path.Join(dir, hashed))
}

func (r repo) nextPrefix() string {
	return path.Join(cmp.Or(localPath(r.setting("next", "assetPrefix")), r.setting("next", "basePath")), "_next/static")
}

func (a *App) publishNodeServer(r repo, p *packageJSON) {
	tool, base, client := p.framework(), localPath(r.setting("vite", "base")), ""
	switch tool {
	case "next":
		a.publish(r.nextPrefix(), path.Join(cmp.Or(r.setting("next", "distDir"), ".next"), "static"))
	case "@sveltejs/kit":
		if base = r.setting("svelte", "base"); strings.Contains(a.web, " preview") {
			client = ".svelte-kit/output/client"
		} else if p.uses("@sveltejs/adapter-node") {
			client = path.Join(cmp.Or(r.setting("svelte", "out"), "build"), "client", base)
		}
	case "astro":
		if base = r.setting("astro", "base"); p.uses("@astrojs/node") {
			client = path.Join(cmp.Or(r.setting("astro", "outDir"), "dist"), "client")
		}
	case "nuxt":
		if p.olderThan("nuxt", 3) {
			a.publish("_nuxt", path.Join(cmp.Or(r.setting("nuxt", "buildDir"), ".nuxt"), "dist/client"))
		} else { // modules have settings named baseURL too
			base, client = r.config("nuxt", `\bapp: *\{[^{}]*\bbaseURL: *["']([\w./-]+)["']`), ".output/public"
		}
	case "@remix-run/dev", "@react-router/dev":
		if tool == "@remix-run/dev" && !p.uses("vite") { // Remix's own compiler
			a.publish("build", "public/build")
		} else {
			client = path.Join(cmp.Or(r.setting("react-router", "buildDirectory"), r.setting("vite", "buildDirectory"), "build"), "client")
		}
	default:
		tool, client = r.servedBuild(p)
	}
	if hashed := r.hashedFolder(tool); client != "" && hashed != "" {
		a.publish(path.Join(base, hashed), path.Join(client, hashed))
	}
}

// servedBuild returns a site builder and its output, if the app's own server publishes that whole folder.
func (r repo) servedBuild(p *packageJSON) (tool, dir string) {
	b := r.siteBuilder(p)
	buildsServer := strings.Contains(p.Scripts["build"], "--ssr") || r.config("vite", `\bssr: *(?:true|["'])`) != ""
	anyPrefix := r.config("vite", `\bbase: *["'](?:\./)?["']`) != "" // the server may mount it behind a login
	if b.name == "" || buildsServer || anyPrefix {
		return "", ""
	}
	call := `\.static\(.*["'/` + "`]" + regexp.QuoteMeta(path.Base(b.dir)) + `/?["'` + "`] *(?:\\)|, *\\{)"
	if server, _ := r.find(r.servers(".js", ".mjs", ".cjs", ".ts"), call); server == "" {
		return "", ""
	}
	return b.name, b.dir
}

func (a *App) publishRails(r repo) {
	if r.has("app/assets") {
		a.publish("assets", "public/assets")
	}
	for dir, gems := range map[string]string{"vite": "vite_rails", "packs": "shakapacker|webpacker"} {
		if name, _ := r.find([]string{"Gemfile"}, `\bgem[ (]+["'](?:`+gems+`)["']`); name != "" {
			a.publish(dir, path.Join("public", dir))
		}
	}
}

func (a *App) publishDjango(r repo) {
	switch url, root, collects := r.djangoStatic(); {
	case url != "" && root != "":
		a.publish(url, root)
	case collects:
		a.remarkf("STATIC_URL and STATIC_ROOT do not seem to name a path and a folder of the release. " +
			"If they do, set deploy.assets, so that pages find their static files during a deployment.")
	}
}

// findImageFolders names the public folders whose place in the image is evident. r is the build's context.
func (a *App) findImageFolders(r repo, f *dockerfile.File) {
	if !a.hasHTTPProxy() {
		return
	}
	runs := func(task string) bool {
		return slices.ContainsFunc(f.Instructions(), func(in dockerfile.Instruction) bool {
			return in.Command == "RUN" && strings.Contains(in.Text(), task)
		})
	}
	project := r
	if own := r.at(path.Dir(a.image.file)); own.has("package.json") { // a member of a workspace
		project = own
	}
	p, _ := project.readPackage() // an app in another language need not have one
	copied, workDir := placements(f.Target)
	for _, c := range copied {
		switch {
		case !path.IsAbs(c.to):
		case c.built && strings.HasSuffix(c.to, "/.next/static"):
			a.publish(project.nextPrefix(), c.to)
		case c.built && path.Base(c.to) == ".next":
			a.publish(project.nextPrefix(), c.to+"/static")
		case c.built && c.to == nginxRoot:
			a.publishSite(project, cmp.Or(p.framework(), project.siteBuilder(p).name), c.to)
		}
	}
	holdsApp := slices.ContainsFunc(copied, func(c placement) bool { return c.to == workDir && (c.built || c.from == ".") })
	if holdsApp && runs("assets:precompile") {
		a.publishRails(r)
	} else if holdsApp && runs("collectstatic") {
		a.publishDjango(r)
	}
}

// publishBelow makes the folders relative to a release that has the app in dir.
func (a *App) publishBelow(dir string) {
	folders := a.public
	a.public = publicFolders{}
	for prefix, folder := range folders {
		a.publish(prefix, path.Join(dir, folder))
	}
}

func (a *App) writeAssets(line func(string, ...any)) {
	folders := a.public
	if len(folders) == 0 {
		if a.hasHTTPProxy() {
			line(`# assets = { "/assets" = "public/assets" } # URL prefix and folder of scripts and styles, so that open pages find them after a deployment`)
		}
		return
	}
	line("\n# Pages of the previous and the next release still find these files during a deployment. The files are public.")
	line("# A deleted file stays public for two more releases, unless withdraw_assets lists its URL.")
	line("assets = {")
	for _, prefix := range slices.Sorted(maps.Keys(folders)) {
		line("%s = %s", quote(prefix), quote(folders[prefix]))
	}
	line("}")
}
