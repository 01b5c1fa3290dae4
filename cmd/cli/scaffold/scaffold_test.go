package scaffold

import (
	"strings"
	"testing"
	"testing/fstest"
)

type files map[string]string

func (f files) tree() fstest.MapFS {
	dir := fstest.MapFS{}
	for name, text := range f {
		dir[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return dir
}

// nodeApp returns a package with a build script, further scripts as JSON members, dependencies, and pairs of file names and texts.
func nodeApp(scripts, dependencies string, more ...string) files {
	f := files{"package.json": `{"scripts": {` + strings.TrimSuffix(`"build": "x",`+scripts, ",") + `}, "dependencies": {"` +
		strings.ReplaceAll(dependencies, " ", `": "^3.0.0", "`) + `": "^3.0.0"}}`}
	for i := 0; i < len(more); i += 2 {
		f[more[i]] = more[i+1]
	}
	return f
}

// expect checks the app file for phrases, separated by semicolons. One that starts with "!" must be absent.
func expect(t *testing.T, f files, oldCluster bool, phrases string) {
	t.Helper()
	a, err := Detect(f.tree(), "")
	if err != nil {
		t.Error(err)
		return
	}
	if oldCluster {
		a.Cluster = Release03
	}
	expectPhrases(t, string(a.File("shop", "https://git.example/shop", "")), phrases)
}

func expectPhrases(t *testing.T, text, phrases string) {
	t.Helper()
	for phrase := range strings.SplitSeq(phrases, "; ") {
		want, absent := strings.CutPrefix(phrase, "!")
		if strings.Contains(strings.Join(strings.Fields(text), " "), want) == absent {
			t.Errorf("want %s in:\n%s", phrase, text)
		}
	}
}

func TestPackageScripts(t *testing.T) {
	expect(t, nodeApp(`"prestart": "knex migrate:latest", "start": "node a.js"`, "knex"), false, `["npm", "start"]; protocol = "http"`)
	expect(t, nodeApp(`"start": "node a.js"`, "koa", "a.js", "process.env.npm_package_version"), false, `["npm", "start"]`)
	expect(t, nodeApp(`"start": "cd api && tsx a.ts"`, "tsx"), false, `["npm", "start"]`)
	expect(t, nodeApp(`"start": "nest start", "start:prod": "node dist/main"`, "@nestjs/core"), false, `["node", "dist/main"]`)
	expect(t, nodeApp(`"start": "node server.js"`, "next"), false, `["node", "server.js"]`)
	expect(t, nodeApp(`"start": "next start -p 4000"`, "next"), false, `"-p", "$PORT"]`)
	expect(t, nodeApp(`"start": "yarn serve", "heroku-postbuild": "x"`, "koa"), false, `need yarn; run heroku-postbuild`)
	expect(t, nodeApp("", "koa", "pnpm-lock.yaml", "lockfileVersion: '6.0'"+strings.Repeat("\n", maxSourceBytes)), false, `pnpm@8`)
}

func TestServerAdapters(t *testing.T) {
	expect(t, nodeApp("", "vite @sveltejs/kit @sveltejs/adapter-node"), false, `["node", "build"]; ORIGIN; !read PORT`)
	expect(t, nodeApp("", "vite @sveltejs/kit @sveltejs/adapter-node", "svelte.config.js", `import a from '@sveltejs/adapter-auto'`), false, `"preview"; adapter-node`)
	expect(t, nodeApp("", "vite @sveltejs/kit @sveltejs/adapter-static", "svelte.config.js", `fallback: '200.html'`), false, `"--fallback", "200.html"; output = "build"`)
	expect(t, nodeApp(`"start": "astro dev"`, "astro @astrojs/node"), false, `["node", "dist/server/entry.mjs"]`)
	expect(t, nodeApp("", "astro", "astro.config.mjs", `adapter: vercel()`), false, `astro add node`)
	expect(t, nodeApp("", "nuxt vite"), false, `["node", ".output/server/index.mjs"]`)
	expect(t, nodeApp(`"start": "remix-serve build/index.js"`, "vite @remix-run/dev"), false, `["remix-serve", "build/index.js"]; !read PORT`)
	expect(t, nodeApp(`"start": "wrangler dev"`, "vite @react-router/dev"), false, `Install @react-router/serve`)
	expect(t, nodeApp("", "vite @react-router/dev", "react-router.config.ts", "ssr: false"), false, `output = "build/client"; "--fallback"`)
}

func TestStaticSites(t *testing.T) {
	expect(t, files{"index.html": ""}, false, `run = ["$STARLING_BIN", "serve", ".", "--check"]; !python`)
	expect(t, files{"index.html": "", "package.json": "{}"}, false, `"serve"; !npm`)
	expect(t, files{"index.html": "---\n", "_config.yml": ""}, false, `["jekyll", "build"]; output = "_site"`)
	expect(t, nodeApp("", "vite", "vite.config.ts", `base: '/shop/', outDir: "www"`), false, `"--fallback", "index.html", "--check"]; output = "www"; /shop/`)
	expect(t, nodeApp("", "vite", "Procfile", "release: migrate"), false, `"serve", "dist"; output = "."; node_modules/.bin`)
	expect(t, nodeApp("", "astro"), false, `"serve", ".", "--check"]`)
	expect(t, nodeApp(`"start": "ng serve"`, "@angular/cli", "angular.json", `{"projects": {"a": {"builder": "@angular/build:application"}}}`), false, `"dist/a/browser"`)
}

func TestOldClusters(t *testing.T) {
	expect(t, nodeApp("", "vite"), true, `"http.server"; .env; routes; !STARLING_BIN`)
	expect(t, nodeApp("", "knex", "Procfile", "web: a\nrelease: knex"), true, `node_modules/.bin:/usr/local/bin`)
}

func TestLocalStateAndServices(t *testing.T) {
	expect(t, files{"go.mod": "require modernc.org/sqlite v1"}, false, `SQLite (go.mod); $STARLING_DATA_DIR`)
	expect(t, files{"requirements.txt": "", "a.py": "import sqlite3", "Procfile": "web: a\nrelease: b"}, false, `SQLite (a.py); deploy.hooks.pre`)
	expect(t, nodeApp("", "multer"), false, `uploads (package.json)`)
	expect(t, files{"Procfile": "web: python3 a.py", "a.py": "import os,sqlite3"}, false, `SQLite (a.py); PYTHONUNBUFFERED`)
	expect(t, nodeApp("", "koa", "public/a.js", "writeFile(", "tools/a.js", "writeFile("), false, `!local files`)
	expect(t, nodeApp("", "mongoose", ".env.example", "URL=secret-value"), false, `MongoDB; .env.example; !secret-value; !SQLite`)
}

func TestSitesBuiltForAnotherAddress(t *testing.T) {
	const config = `base: "https://pages.example/shop/"`
	expect(t, nodeApp(`"build": "tsc && vite build"`, "vite", "vite.config.js", config), false, `npm run build -- --base=/`)
	expect(t, nodeApp(`"build": "vite build"`, "vite", "vite.config.js", config, "yarn.lock", ""), false, `run build --base=/`)
	expect(t, nodeApp("", "vite", "vite.config.js", config), false, `built for https://pages.example/shop/; !--base`)
}

func TestStartCommandsAndPortsInOtherPlaces(t *testing.T) {
	expect(t, files{"package.json": `{"scripts": {"dev": "npx tsc && node dist/a.js"}}`}, false, `&& npx tsc"; ["node", "dist/a.js"]`)
	expect(t, nodeApp(`"dev": "tsx watch src/a.ts"`, "hono"), false, `["tsx", "src/a.ts"]`)
	f := nodeApp(`"start": "node a.js"`, "koa", "README.md", "Open http://localhost:8081", "db.json", `{"port": 5432}`)
	expect(t, f, false, `read PORT; !8081`)
	f["web.json"] = `{"port": "8081"}`
	expect(t, f, false, `port = 8081`)
}

func TestFrameworkVariants(t *testing.T) {
	expect(t, nodeApp(`"build": "astro build"`, "astro", "astro.config.mjs", `base: "shop"`), false, `npm run build -- --base=/`)
	expect(t, nodeApp(`"build": "svelte-kit build"`, "@sveltejs/kit"), false, `["svelte-kit", "preview"`)
	expect(t, files{"go.mod": "", "a.go": "package main\nfunc main() { http.ListenAndServe(\"localhost:3000\", nil)"}, false, `only on localhost`)
}

func TestLiveReloadServersAreNotStarted(t *testing.T) {
	expect(t, nodeApp(`"start": "gulp watch"`, "browser-sync", "dist/index.html", ""), false, `"serve"; output = "dist"`)
	expect(t, nodeApp(`"start": "node bin/www"`, "browser-sync", "public/index.html", "", "bin/www", "s.listen(PORT)"), false, `["node", "bin/www"]`)
}

func TestGoPortFlags(t *testing.T) {
	const main = "package main\nfunc main() {"
	expect(t, files{"go.mod": "", "a.go": main + `flag.StringVar(&p, "port", env("P", "80"), "")`}, false, `["bin/app", "--port", "$PORT"]`)
	expect(t, files{"go.mod": "", "a.go": main + `flag.String("port", ":80", "")`}, false, `"--port", "127.0.0.1:$PORT"]`)
	expect(t, files{"go.mod": "", "a.go": main + `flag.String("addr", ":4000", "")`}, false, `"--addr", "127.0.0.1:$PORT"]; switch = "proxy"`)
	expect(t, files{"go.mod": "", "a.go": main, "tool/a.go": `flag.Int("port", 80, "")`}, false, `["bin/app"]`)
	expect(t, files{"go.mod": "", "a.go": main + `fs.IntP("port", "p", 80, "")`}, false, `"--port", "$PORT"]`)
	expect(t, files{"go.mod": "", "a.go": main + `slog.Int("port", 80)`, "mock_a.go": "port = 9999"}, false, `["bin/app"]; !9999`)
	expect(t, files{"go.mod": "", "a.go": main + `port := ":80"; flag.StringVar(&port, "port", port, "")`}, false, `"--port", "127.0.0.1:$PORT"]`)
	expect(t, files{"go.mod": "", "a.go": main, "server/a.go": `flag.Int("port", 80, ""); flag.Parse()`}, false, `"--port", "$PORT"]`)
}

func TestServersBesideAnIndexPage(t *testing.T) {
	expect(t, files{"app.py": `open("notes", "a"); HTTPServer(("", 3000), h).serve_forever()`}, false, `local files (app.py); port = 3000`)
	expect(t, files{"index.html": "", "app.py": "import sqlite3\ns.serve_forever()"}, false, `["python3", "app.py"]; SQLite; !STARLING_BIN`)
	expect(t, files{"index.html": "", "server.js": "http.createServer(f)"}, false, `["node", "server.js"]`)
	expect(t, files{"index.html": "", "config.php": ""}, false, `such as config.php; become public`)
}

func TestRubyAppsGetALocale(t *testing.T) {
	expect(t, files{"Gemfile": ""}, false, `LANG = "C.UTF-8"`)
}

func TestOmittedCommandsAreNamed(t *testing.T) {
	expect(t, nodeApp("", "koa", "Procfile.txt", "web: a"), false, `rename it to Procfile`)
	expect(t, files{"Procfile": "web: a\nconsole: irb"}, false, `Procfile's console; !irb`)
	expect(t, files{"requirements.txt": "", "package.json": `{"scripts": {"build": "css"}}`}, false, `npm run build`)
}

func TestTheServerAndTheBuiltSiteAreChosen(t *testing.T) {
	const main = "package main\nfunc main() {"
	expect(t, files{"go.mod": "", "cmd/migrate/a.go": main, "cmd/shop/a.go": main + "http.ListenAndServe(a, nil)"}, false, `"./cmd/shop"`)
	expect(t, files{"index.html": "", "package.json": `{"scripts": {"build": "mkdir dist && make dist/index.html"}}`}, false, `output = "dist"`)
}

func TestPortsInTheCode(t *testing.T) {
	for code, want := range map[string]string{
		"const PORT = 3000\napp.listen(PORT)":                    "port = 3000",
		"port = process.env.PORT\nserver.listen(3000)":           "port = 3000",
		"port = process.argv[2] || 8090; app.listen(port)":       `["node", "a.js", "$PORT"]`,
		"if (q.url == '/healthz') ok()":                          `!tcp =; !No health route`,
		"app.listen({ port: 3000 })":                             "port = 3000",
		"app.set('port', 3000); app.listen(app.get('port'))":     "port = 3000",
		"app.listen(3000 || process.env.PORT)":                   "port = 3000",
		"app.listen(process.env.PORT); metrics.listen(9100)":     `switch = "proxy"`,
		"const { PORT = 3000 } = process.env\napp.listen(PORT)":  `switch = "proxy"; !read PORT`,
		"app.listen(process.env.APP_PORT || 3000)":               `APP_PORT = "$PORT"; switch = "proxy"`,
		"db({ port: process.env.DB_PORT }); app.listen(address)": "!DB_PORT; read PORT",
		"db({ port: 5432 }); app.listen(address)":                "!5432; read PORT",
	} {
		expect(t, nodeApp(`"start": "node a.js"`, "koa", "a.js", code), false, want)
	}
	expect(t, nodeApp(`"start": "node a.js"`, "koa", "a.js", "serve(process.env.PORT)", "a.test.js", "app.listen(3000)"), false, `switch = "proxy"`)
	expect(t, files{"go.mod": "", "a.go": "package main\nfunc main() { r.Run(os.Getenv(\"PORT\")); http.ListenAndServe(\":6060\", nil)"}, false, `switch = "proxy"`)
}

func TestPlainTCPServersGetNoHTTP(t *testing.T) {
	for code, want := range map[string]string{
		"net.createServer(f).listen(process.env.PORT)":                       `protocol = "tcp"; watch =`,
		"net.createServer(f).listen(3000)":                                   `!traffic {`,
		"net.createServer(f); http.createServer(f).listen(process.env.PORT)": `protocol = "http"; watch =`,
	} {
		expect(t, nodeApp(`"start": "node a.js"`, "pg", "a.js", code), false, want)
	}
}

func TestStaleLockFiles(t *testing.T) {
	for name, lock := range map[string]string{
		"package-lock.json": `"lockfileVersion": 3, "koa": "^3.0.0"`, "yarn.lock": "koa@^3.0.0:", "pnpm-lock.yaml": "koa:\n  specifier: ^3.0.0",
	} {
		expect(t, nodeApp("", "koa", name, strings.Repeat("\n", maxSourceBytes)+lock), false, `!does not match; !"npm install`)
		expect(t, nodeApp("", "koa", name, strings.Replace(lock, "^3", "^2", 1)), false, name+" does not match; !npm ci; !--frozen")
	}
	expect(t, nodeApp("", "koa", "package-lock.json", `"lockfileVersion": 1,`), false, "--legacy-peer-deps")
	expect(t, nodeApp("", "koa", "package-lock.json", `"koa": "^3.0.0", "peerDependencies": {}`), false, "npm install; !does not match")
}

func TestFrontEndsAreBuiltFirst(t *testing.T) {
	const frontEnd = `{"scripts": {"build": "x"}}`
	css := files{"go.mod": "", "package.json": `{"scripts": {"build-css": "tailwindcss -o a.css"}}`}
	expect(t, css, false, "npm run build-css) && go build")
	css["a.css"] = "p {}"
	expect(t, css, false, "npm run build-css).")
	f := files{"go.mod": "", "site/a.go": "//go:embed all:build/*", "web/package.json": frontEnd}
	expect(t, f, false, "(cd web && npm install && npm run build) && go build")
	f["site/build/.gitkeep"] = ""
	expect(t, f, false, "(cd web")
	f["site/build/index.html"] = "<p>Hello"
	expect(t, f, false, "!&& go build; does not run the build script of web/package.json")
	expect(t, nodeApp(`"start": "node a.js"`, "koa", "a.js", `serve("client", "dist")`, "client/package.json", frontEnd), false, "(cd client")
	expect(t, nodeApp(`"build": "make client"`, "koa", "app.js", `serve("client/dist")`, "client/package.json", frontEnd), false, "!(cd client; !does not run")
}

func TestFilesThatViteLeavesOut(t *testing.T) {
	expect(t, nodeApp("", "vite", "main.js", `load('moon.jpg')`, "moon.jpg", ""), false, "moon.jpg; public/")
	expect(t, nodeApp("", "vite", "src/a.jsx", `<img src="/src/a.png"/>`, "src/a.png", ""), false, "src/a.png; public/")
	expect(t, nodeApp("", "vite", "main.js", `import a from './a.jpg'; load('b.jpg')`, "a.jpg", "", "b.jpg", "", "public/b.jpg", ""), false, "!public/")
}

func TestDevelopmentCommandsAreReplaced(t *testing.T) {
	expect(t, nodeApp(`"start": "./node_modules/.bin/nodemon bin/www"`, "koa"), false, `["node", "bin/www"]`)
	expect(t, nodeApp(`"start": "npm run build && node a.js"`, "koa"), false, `["node", "a.js"]`)
	expect(t, nodeApp(`"start": "nodemon a.ts"`, "koa"), false, `["nodemon", "a.ts"]`)
	expect(t, nodeApp(`"start": "run-p watch:*"`, "@11ty/eleventy"), false, `output = "_site"`)
	expect(t, nodeApp(`"start": "npx http-server"`, "three", "index.html", ""), false, `$STARLING_BIN`)
	expect(t, nodeApp("", "koa", "src/server.js", "app.listen(process.env.PORT)"), false, `["node", "src/server.js"]`)
	expect(t, nodeApp("", "webpack", "index.html", ""), false, `output = "."`)
	expect(t, nodeApp(`"build": "parcel build --dist-dir www"`, "parcel"), false, `output = "www"`)
	expect(t, nodeApp(`"build": "vite build"`, "vite", "vite.config.js", `base: prod ? "/shop/" : "/"`), false, `--base=/`)
	expect(t, nodeApp("", "vite", "a.jsx", `<Router basename="/shop">`), false, `routes only below /shop`)
	expect(t, files{"Procfile": "web: a\nclock: b"}, false, "Every machine also runs clock")
}

func TestServerCodeIsNotPublished(t *testing.T) {
	for _, name := range []string{"api.js", "server.mjs", "backend/server.js"} {
		expect(t, nodeApp("", "express", "index.html", "", name, "express().listen(p)"), false, `["node", "`+name+`"]`)
	}
	expect(t, nodeApp("", "hono", "index.html", "", "api.ts", "serve(app)"), false, `No start command; !STARLING_BIN`)
	expect(t, files{"index.html": "", "backend/a.js": "http.createServer(f)"}, false, `["node", "backend/a.js"]`)
	expect(t, files{"index.html": "", "js/lib.min.js": "express(1)"}, false, `STARLING_BIN`)
	expect(t, files{"index.html": "", "_headers": ""}, false, `ignores _headers`)
	for name, text := range map[string]string{"netlify.toml": `publish="/web/"`, "firebase.json": `"public": "web"`, "Staticfile": "root: ./web"} {
		expect(t, files{"index.html": "", "web/index.html": "", name: text}, false, `output = "web"`)
	}
	expect(t, files{"index.html": "", "admin/.htaccess": "", "nginx.conf": ""}, false, `ignores nginx.conf and admin/.htaccess, including any password`)
	expect(t, files{"index.html": "", "functions/a.js": ""}, false, `no serverless functions`)
	expect(t, nodeApp(`"build": "node b.js"`, "ejs", "index.html", "", "b.js", `write("dist/index.html")`), false, `output = "dist"`)
	expect(t, nodeApp(`"start": "node --env-file=.env a.js"`, "koa"), false, `Remove that option`)
	expect(t, nodeApp("", "koa", "yarn.lock", "", "package-lock.json", ""), false, `several lock files`)
}

func TestAppsInSubdirectories(t *testing.T) {
	a, err := Detect(files{"package.json": `{"workspaces": ["shop"]}`, "yarn.lock": "", "shop/package.json": `{"scripts": {"start": "node a.js"}}`}.tree(), "shop")
	if err != nil {
		t.Fatal(err)
	}
	text := string(a.File("shop", "https://git.example/shop", "shop"))
	for _, want := range []string{"cd shop && exec node a.js", "are copies", "cd shop && npx --yes yarn@1 install"} {
		if !strings.Contains(text, want) {
			t.Errorf("want %s in:%s", want, text)
		}
	}
}

func TestBuildsAreReusedOnlyWithoutSharedFiles(t *testing.T) {
	for code, want := range map[string]bool{`import "../b.js"`: true, `import "../../shared/b.js"`: false, `join(here, "..", "..", "b")`: false} {
		a, err := Detect(files{"shop/package.json": "{}", "shop/src/a.js": code}.tree(), "shop")
		if err != nil {
			t.Fatal(err)
		}
		if text := string(a.File("shop", "https://git.example/shop", "shop")); strings.Contains(text, "paths =") != want || strings.Contains(text, "source.paths") != want {
			t.Errorf("with %s:\n%s", code, text)
		}
	}
}

func TestInstallationsThatWouldFail(t *testing.T) {
	expect(t, nodeApp("", "react next"), false, "(npm install || npm install --legacy-peer-deps) && npm run build")
	expect(t, files{"package.json": `{"devDependencies": {"cypress": "9"}}`}, false, `CYPRESS_INSTALL_BINARY = "0"`)
	expect(t, files{"go.mod": "require a.example/b v1.0.0"}, false, `GOFLAGS = "-mod=mod -modcacherw"; go mod tidy`)
	expect(t, files{"go.mod": "require a.example/b v1.0.0", "go.sum": ""}, false, `!GOFLAGS`)
}

func TestDevelopmentServersBehindOtherCommands(t *testing.T) {
	const scripts = `"start": "yarn a", "a": "HOST=x npm run dev -- --host", "dev": "vite"`
	expect(t, nodeApp(scripts, "vite"), false, `output = "dist"`)
	for _, web := range []string{"npm start", "npx vite --port $PORT", "npm run build && npm run dev -- --port $PORT"} {
		expect(t, nodeApp(scripts, "vite", "Procfile", "web: "+web), false, `output = "dist"; starts a development server`)
	}
	expect(t, nodeApp(`"start": "npm start"`, "koa", "Procfile", "web: vite build && npm start"), false, `vite build && npm start; !development server`)
	expect(t, files{"Procfile": "web: python3 -m http.server $PORT"}, false, `runs http.server, which can publish`)
	expect(t, nodeApp(`"start": "serve ."`, "serve", "Procfile", "web: npm start"), false, `runs serve, which can publish`)
	expect(t, files{"Procfile": "web: bin/app serve"}, false, `!can publish`)
	expect(t, nodeApp(`"start": "next start -p 3000"`, "next", "Procfile", "web: npm start -- -p $PORT"), false, `!port = 3000`)
}

func TestBackEndsRunOrAreNamed(t *testing.T) {
	expect(t, nodeApp("", "vite express", "server/a.js", `a.use(e.static("../dist")); a.listen(process.env.PORT)`), false, `["node", "server/a.js"]; npm run build`)
	for name, code := range map[string]string{"a.cjs": "a.listen(3001)", "api/a.ts": "new Hono()", "backend/a.py": "Flask(__name__)"} {
		expect(t, nodeApp("", "astro", name, code), false, "the server in "+name+" does not run")
	}
	expect(t, nodeApp("", "vite", "a.js", "history.listen(update)"), false, "!does not run")
	expect(t, files{"index.html": "", "backend/a.js": "express()", "backend/package.json": "{}"}, false, "(cd backend && npm install); network = true")
}
