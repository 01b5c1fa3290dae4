package scaffold

import (
	"maps"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/config/appfile"
)

// expectFolders checks that the app file is valid, and that its assets are want, as in "/a=b /c=d".
func expectFolders(t *testing.T, a *App, dir, want string) {
	t.Helper()
	text := a.File("shop", "https://git.example/shop", dir)
	apps, err := appfile.Parse("starling.hcl", text)
	if err == nil {
		err = apps[0].Validate()
	}
	if err != nil {
		t.Fatalf("%v in:\n%s", err, text)
	}
	var got []string
	for _, folder := range apps[0].Deploy.AssetFolders() {
		got = append(got, folder.Prefix+"="+folder.Dir)
	}
	if strings.Join(got, " ") != want {
		t.Errorf("got %q, want %q in:\n%s", got, want, text)
	}
}

func detect(t *testing.T, f files, dir string) *App {
	t.Helper()
	a, err := Detect(f.tree(), dir)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

type folderCases map[string]struct {
	files files
	want  string
}

func (cases folderCases) run(t *testing.T) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) { expectFolders(t, detect(t, c.files, ""), "", c.want) })
	}
}

func TestPublicFoldersOfSites(t *testing.T) {
	folderCases{
		"plain":               {files{"index.html": ""}, "/=."},
		"plain in public":     {files{"public/index.html": ""}, "/=."},
		"jekyll":              {files{"index.html": "---\n", "_config.yml": ""}, "/=."},
		"vite":                {nodeApp("", "vite"), "/assets=assets"},
		"vite assetsDir":      {nodeApp("", "vite", "vite.config.ts", `assetsDir: "./static/js/"`), "/static/js=static/js"},
		"vite no assetsDir":   {nodeApp("", "vite", "vite.config.ts", `assetsDir: ""`), "/=."},
		"vite computed":       {nodeApp("", "vite", "vite.config.ts", `assetsDir: dir`), "/=."},
		"vite file names":     {nodeApp("", "vite", "vite.config.ts", `chunkFileNames: "js/[hash].js"`), "/=."},
		"vite base":           {nodeApp(`"build": "vite build"`, "vite", "vite.config.ts", `base: "/shop/"`), "/assets=assets"},
		"vite with release":   {nodeApp("", "vite", "Procfile", "release: migrate"), "/assets=dist/assets"},
		"vite with worker":    {nodeApp("", "vite", "Procfile", "mail: node mail.js"), "/assets=dist/assets"},
		"vite outside":        {nodeApp("", "vite", "Procfile", "release: a", "vite.config.js", `outDir: "../www"`), ""},
		"vite without build":  {files{"package.json": `{"devDependencies": {"vite": "6"}}`, "index.html": ""}, "/=."},
		"eleventy with vite":  {nodeApp("", "vite @11ty/eleventy"), "/=."},
		"parcel with release": {nodeApp("", "parcel", "Procfile", "release: migrate"), "/=dist"},
		"astro":               {nodeApp("", "astro vite"), "/_astro=_astro"},
		"astro assets":        {nodeApp("", "astro", "astro.config.mjs", `build: { assets: "a" }`), "/a=a"},
		"sveltekit":           {nodeApp("", "vite @sveltejs/kit @sveltejs/adapter-static"), "/_app/immutable=_app/immutable"},
		"sveltekit appDir":    {nodeApp("", "@sveltejs/kit @sveltejs/adapter-static", "svelte.config.js", `appDir: "a"`), "/a/immutable=a/immutable"},
		"next":                {nodeApp("", "next", "next.config.js", `output: "export", distDir: "www"`), "/_next/static=_next/static"},
		"nuxt":                {nodeApp(`"build": "nuxt generate"`, "nuxt"), "/_nuxt=_nuxt"},
		"react router":        {nodeApp("", "vite @react-router/dev", "react-router.config.ts", "ssr: false"), "/assets=assets"},
		"remix":               {nodeApp("", "vite @remix-run/dev", "vite.config.ts", "ssr: false"), "/assets=assets"},
		"vitepress":           {nodeApp("", "vitepress"), "/assets=assets"},
		"docusaurus":          {nodeApp("", "@docusaurus/core"), "/assets=assets"},
		"react-scripts":       {nodeApp("", "react-scripts"), "/static=static"},
	}.run(t)
}

func TestPublicFoldersOfNodeServers(t *testing.T) {
	const (
		standalone = `"start": "node .next/standalone/server.js"`
		svelteNode = "vite @sveltejs/kit @sveltejs/adapter-node"
		express    = `app.use(express.static("dist")); app.listen(process.env.PORT)`
	)
	folderCases{
		"next":               {nodeApp("", "next"), "/_next/static=.next/static"},
		"next in a Procfile": {nodeApp("", "next", "Procfile", "web: next start\nmail: node mail.js"), "/_next/static=.next/static"},
		"next settings":      {nodeApp("", "next", "next.config.js", `distDir: "b", basePath: "/shop"`), "/shop/_next/static=b/static"},
		"next assetPrefix":   {nodeApp("", "next", "next.config.js", `assetPrefix: "/a/", basePath: "/shop"`), "/a/_next/static=.next/static"},
		"next CDN":           {nodeApp("", "next", "next.config.js", `assetPrefix: "https://cdn.example/a"`), "/_next/static=.next/static"},
		"next outside":       {nodeApp("", "next", "next.config.js", `distDir: "../b"`), ""},
		"next absolute":      {nodeApp("", "next", "next.config.js", `distDir: "/b"`), ""},
		"next fixed port":    {nodeApp(`"start": "PORT=3000 next start"`, "next"), ""},
		"standalone":         {nodeApp(standalone, "next"), "/_next/static=.next/static"},
		"standalone moved":   {nodeApp(standalone+`, "postbuild": "mv .next/static .next/standalone/.next"`, "next"), "/_next/static=.next/standalone/.next/static"},
		"standalone member":  {nodeApp(`"start": "node web/.next/standalone/web/server.js"`, "turbo", "web/next.config.js", `basePath: "/a"`), "/a/_next/static=web/.next/static"},
		"astro":              {nodeApp("", "astro @astrojs/node"), "/_astro=dist/client/_astro"},
		"astro settings":     {nodeApp("", "astro @astrojs/node", "astro.config.mjs", `base: "/shop", outDir: "./b", build: { assets: "a" }`), "/shop/a=b/client/a"},
		"astro on vercel":    {nodeApp("", "astro", "astro.config.mjs", "adapter: vercel()"), ""},
		"sveltekit":          {nodeApp("", svelteNode), "/_app/immutable=build/client/_app/immutable"},
		"sveltekit settings": {nodeApp("", svelteNode, "svelte.config.js", `out: "b", appDir: "a", paths: { base: "/shop" }`), "/shop/a/immutable=b/client/shop/a/immutable"},
		"sveltekit preview":  {nodeApp("", "vite @sveltejs/kit"), "/_app/immutable=.svelte-kit/output/client/_app/immutable"},
		"nuxt":               {nodeApp("", "nuxt vite"), "/_nuxt=.output/public/_nuxt"},
		"nuxt settings":      {nodeApp("", "nuxt", "nuxt.config.ts", `app: { baseURL: "/shop/", buildAssetsDir: "/a/" }`), "/shop/a=.output/public/a"},
		"nuxt API client":    {nodeApp("", "nuxt", "nuxt.config.ts", `app: { head: {} }, runtimeConfig: { baseURL: "/api" }`), "/_nuxt=.output/public/_nuxt"},
		"nuxt 2":             {files{"package.json": `{"dependencies": {"nuxt": "2"}}`}, "/_nuxt=.nuxt/dist/client"},
		"react router":       {nodeApp("", "vite @react-router/dev"), "/assets=build/client/assets"},
		"remix":              {nodeApp("", "vite @remix-run/dev"), "/assets=build/client/assets"},
		"remix without vite": {nodeApp("", "@remix-run/dev"), "/build=public/build"},
		"vite":               {nodeApp("", "vite express", "server.js", express), "/assets=dist/assets"},
		"vite start script":  {nodeApp(`"start": "node server.js"`, "vite express", "server.js", express), "/assets=dist/assets"},
		"vite base":          {nodeApp("", "vite express", "server.js", express, "vite.config.js", `base: "/shop/"`), "/shop/assets=dist/assets"},
		"vite no assetsDir":  {nodeApp("", "vite express", "server.js", express, "vite.config.js", `assetsDir: "."`), ""},
		"vite server bundle": {nodeApp(`"build": "vite build --ssr"`, "vite express", "server.js", express), ""},
		"vite ssr setting":   {nodeApp("", "vite express", "server.js", express, "vite.config.js", `build: { ssr: "server.js" }`), ""},
		"vite relative base": {nodeApp("", "vite express", "server.js", express, "vite.config.js", `base: "./"`), ""},
		"vite other folder":  {nodeApp("", "vite express", "server.js", strings.Replace(express, "dist", "dist/public", 1)), ""},
		"vite not served":    {nodeApp(`"start": "node server.js"`, "vite express", "server.js", "app.listen(process.env.PORT)"), ""},
		"webpack":            {nodeApp("", "webpack express", "server.js", express), ""},
		"no framework":       {nodeApp(`"start": "node server.js"`, "koa"), ""},
	}.run(t)
}

func TestPublicFoldersOfRails(t *testing.T) {
	rails := func(gemfile string) files { return files{"Gemfile": gemfile, "bin/rails": "", "app/assets/a.css": ""} }
	folderCases{
		"assets":      {rails(`# gem "webpacker"`), "/assets=public/assets"},
		"vite":        {rails(`gem "vite_rails"`), "/assets=public/assets /vite=public/vite"},
		"shakapacker": {rails(`gem 'shakapacker', '8'`), "/assets=public/assets /packs=public/packs"},
		"webpacker":   {rails(`gem "webpacker"`), "/assets=public/assets /packs=public/packs"},
		"API":         {files{"Gemfile": "", "bin/rails": ""}, ""},
	}.run(t)
}

func TestPublicFoldersOfImages(t *testing.T) {
	const (
		build = "FROM node AS build\nWORKDIR /app\nCOPY . .\nRUN npm run build\n"
		next  = build + "FROM node\nWORKDIR /app\nCOPY --from=build --chown=a:b /app/.next/static ./.next/static\n"
		nginx = build + "FROM nginx\nCOPY --from=build /app/dist /usr/share/nginx/html/\n"
		rails = "FROM ruby AS base\nWORKDIR /rails\nFROM base AS build\nCOPY . .\nRUN ./bin/rails assets:precompile\nFROM base\nCOPY --from=build /rails /rails\n"
		pip   = "FROM python\nWORKDIR /app\nCOPY . .\nRUN python manage.py collectstatic --noinput\n"
	)
	django := djangoApp(djangoBase + `STATIC_URL = "static/"` + "\n" + `STATIC_ROOT = BASE_DIR / "staticfiles"`)
	for name, c := range map[string]struct {
		dockerfile string
		files      files
		want       string
	}{
		"next":             {next, nodeApp("", "next"), "/_next/static=/app/.next/static"},
		"next basePath":    {next, nodeApp("", "next", "next.config.js", `basePath: "/a"`), "/a/_next/static=/app/.next/static"},
		"next whole build": {strings.ReplaceAll(next, "/static", ""), nodeApp("", "next"), "/_next/static=/app/.next/static"},
		"next no WORKDIR":  {build + "FROM base\nCOPY --from=build /app/.next/static .next/static", nodeApp("", "next"), ""},
		"next among code":  {build + "FROM base\nCOPY --from=build /app/.next/static /app", nodeApp("", "next"), ""},
		"plain TCP":        {next + "EXPOSE 5432", nodeApp("", "next"), ""},
		"vite in nginx":    {nginx, nodeApp("", "vite"), "/assets=/usr/share/nginx/html/assets"},
		"other in nginx":   {nginx, nil, "/=/usr/share/nginx/html"},
		"source in nginx":  {"FROM nginx\nCOPY . /usr/share/nginx/html", nil, ""},
		"rails":            {rails, files{"bin/rails": "", "app/assets/a.css": ""}, "/assets=public/assets"},
		"django":           {pip, django, "/static=staticfiles"},
		"django elsewhere": {strings.Replace(pip, "COPY . .", "COPY . /code", 1), django, ""},
		"django no files":  {"FROM python\nWORKDIR /app\nCOPY . .", django, ""},
		"unknown":          {build, nodeApp("", "koa"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := files{"Dockerfile": c.dockerfile}
			maps.Copy(f, c.files)
			a, err := FromDockerfile(f.tree(), "", "")
			if err != nil {
				t.Fatal(err)
			}
			expectFolders(t, a, "", c.want)
		})
	}
}

func TestPublicFoldersStartAtTheRelease(t *testing.T) {
	for _, c := range []struct {
		workspace string
		files     files
		want      string
	}{
		{"apps/*", nodeApp("", "next"), "/_next/static=apps/web/.next/static"},
		{"apps/*", nodeApp("", "vite"), "/assets=assets"},
		{"apps/*", nodeApp("", "vite", "Procfile", "release: a"), "/assets=dist/assets"},
		{"", nodeApp("", "next"), "/_next/static=.next/static"},
		{"", djangoApp(djangoBase + "STATIC_URL = '/s/'\nSTATIC_ROOT = BASE_DIR / 's'"), "/s=s"},
	} {
		f := files{"pnpm-workspace.yaml": "packages:\n  - " + c.workspace}
		for name, text := range c.files {
			f["apps/web/"+name] = text
		}
		expectFolders(t, detect(t, f, "apps/web"), "apps/web", c.want)
	}
	odd := files{"pnpm-workspace.yaml": "packages:\n  - apps/*", "apps/$web/package.json": nodeApp("", "next")["package.json"]}
	expectFolders(t, detect(t, odd, "apps/$web"), "apps/$web", "")
}
