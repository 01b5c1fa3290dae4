package scaffold

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

const maxNamedFiles = 5

// checkBaseURL handles a site that is configured for another address, as is usual for GitHub Pages.
func (a *App) checkBaseURL(r repo, p *packageJSON) {
	if name, prefix := r.find(r.sources(".js", ".jsx", ".ts", ".tsx"), `(?:\bbasename(?:=\{?|: *)|createWebHistory\()["'](/\w[\w./-]*)`); name != "" {
		a.notef("The site is served at /, but %s defines routes only below %s. Remove that prefix, or the first page stays empty.", name, prefix)
	}
	script, last := p.Scripts[p.buildScript()], len(a.build)-1
	tool := "vite"
	if p.uses("astro") {
		tool = "astro"
	}
	if base := r.config(tool, `\bbase *: *([^,\s]+)`); strings.Trim(base, `./"'`) != "" && strings.HasSuffix(script, tool+" build") {
		if strings.HasPrefix(a.build[last], "npm ") {
			a.build[last] += " --"
		}
		a.build[last] += " --base=/"
		a.notef("The site is served at /, so build.command overrides the base in %s's configuration. Remove that prefix from any links that spell it out.", tool)
		return
	}
	prefix := cmp.Or(r.setting("vite", "base"), r.setting("astro", "base"), r.setting("svelte", "base"), r.setting("next", "basePath"),
		r.setting("vue", "publicPath"), r.setting("docusaurus", "baseUrl"))
	if strings.Trim(prefix, "./") != "" {
		a.notef("The site is built for %s but served at /, so its scripts and styles will not load. Remove that prefix from the build's configuration.", prefix)
	}
}

// assetRE matches the name of a data file in a string. Its first group is set if a bundler follows the reference.
var assetRE = lazyregexp.New(`((?i:from|import|url|require)[\s(]*)?["'` + "`" + `]([\w./-]+\.(?:png|jpe?g|gif|svg|webp|glb|gltf|obj|hdr|mp[34]|wav|ogg|pdf|json|csv))["'` + "`]")

// noteUnbundledFiles names files that Vite's development server would serve, but its build leaves out.
func (a *App) noteUnbundledFiles(r repo) {
	root, public := r.setting("vite", "root"), cmp.Or(r.setting("vite", "publicDir"), "public")
	var missing []string
	for _, source := range r.sources(".js", ".jsx", ".ts", ".tsx", ".svelte") {
		for _, m := range assetRE().FindAllStringSubmatch(commentLineRE().ReplaceAllString(r.read(source), ""), -1) {
			name := path.Join(".", root, path.Clean("/"+m[2]))
			isTooling := strings.Contains(source, ".config.") || name == "package.json"
			if m[1] == "" && !isTooling && r.has(name) && !r.has(path.Join(root, public, m[2])) {
				missing = append(missing, name)
			}
		}
	}
	if missing = slices.Compact(slices.Sorted(slices.Values(missing))); len(missing) > 0 {
		a.notef("The code loads files by URLs that Vite's build does not provide, such as %s. Import them, or put them in %s/ and use URLs relative to that directory.",
			strings.Join(missing[:min(len(missing), maxNamedFiles)], ", "), public)
	}
}
