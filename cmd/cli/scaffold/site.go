package scaffold

import "path"

const indexPage = "index.html"

// site is a directory that a file server publishes.
type site struct {
	dir      string // in the release
	fallback string // the page for client-side routes, if any
	builder  string // the package of the site builder, if known
}

// siteDir returns the directory that holds a site's first page, or nothing. It prefers the one that a hosting service published.
func (r repo) siteDir() string {
	_, published := r.find([]string{"netlify.toml", "firebase.json", "vercel.json", "wrangler.toml", "static.json", "Staticfile"},
		`\b(?:publish|public|outputDirectory|pages_build_output_dir|root)"? *[=:] *["']?([\w./-]+)`)
	for _, dir := range []string{path.Join(".", published), ".", "public", "dist", "site", "docs", "www", "html"} {
		if r.has(path.Join(dir, indexPage)) {
			return dir
		}
	}
	return ""
}

func (a *App) serveFiles(dir, fallback string) {
	a.Kind, a.web, a.health, a.site = "static site", "", "/", &site{dir: dir, fallback: fallback}
	if a.onlyServesFiles() {
		a.output, a.site.dir = dir, "."
	}
}

func (a *App) onlyServesFiles() bool { return a.site != nil && a.release == "" && len(a.workers) == 0 }

func (r repo) isJekyll() bool {
	source, _ := r.find([]string{"Gemfile", indexPage, "index.md"}, `^---\n|gem ["'](?:jekyll|github-pages)`)
	return source != "" && r.has("_config.yml")
}

func (a *App) detectJekyll(r repo) {
	a.build, a.buildEnv["JEKYLL_ENV"] = []string{"jekyll build"}, "production"
	if r.has("Gemfile") {
		a.build = []string{"bundle config set --local path vendor/bundle", "bundle install", "bundle exec jekyll build"}
	}
	a.serveFiles("_site", "")
	a.notef("Workers need Jekyll, or Bundler if the site has a Gemfile. The site is served at /, so baseurl in _config.yml must be empty.")
}

// webCommand returns the arguments of the web process as HCL, or nothing if there is none.
func (a *App) webCommand() string {
	switch {
	case a.web != "":
		return command(a.web)
	case a.site == nil:
		return ""
	case a.site.fallback != "":
		return list([]string{"$STARLING_BIN", "serve", a.site.dir, "--fallback", a.site.fallback, "--check"})
	}
	return list([]string{"$STARLING_BIN", "serve", a.site.dir, "--check"})
}
