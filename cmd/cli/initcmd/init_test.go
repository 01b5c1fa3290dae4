package initcmd

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/starlingdeploy/starling/cmd/cli/appcheck"
	"github.com/starlingdeploy/starling/cmd/cli/scaffold"
	"github.com/starlingdeploy/starling/internal/config/appfile"
)

func TestScaffoldedAppFiles(t *testing.T) {
	const goMain = "package main\nfunc main() {}\n"
	for _, c := range []struct {
		files map[string]string
		want  []string // in the app as JSON
	}{
		{
			map[string]string{"go.mod": "", "cmd/tool/a.go": goMain, "cmd/server/a.go": goMain + `func init() { os.Getenv("PORT"); http.HandleFunc("GET /healthz", nil) }`},
			[]string{`"bin/app","./cmd/server"]`, `"network":true`, `"switch":"proxy"`, `"http":"http://127.0.0.1:$PORT/healthz"`},
		},
		{map[string]string{"go.mod": "", "a.go": goMain + `var addr = ":8080"`}, []string{`"bin/app","."]`, `"port":8080`, `"switch":"stop-first"`}},
		{map[string]string{"package.json": `{"scripts": {"start": "node a.js"}}`, "package-lock.json": ""}, []string{`["npm","ci"]`, `"run":["node","a.js"]`}},
		{map[string]string{"package.json": `{"packageManager": "pnpm@9.1.0+sha1.0"}`, "pnpm-lock.yaml": "", "server.js": ""}, []string{`"pnpm@9.1.0"`, `["node","server.js"]`}},
		{map[string]string{"package.json": `{"dependencies": {"next": "15"}, "scripts": {"build": "next build"}}`, "yarn.lock": ""}, []string{`yarn@1 run build`, `["next","start"]`}},
		{map[string]string{"package.json": `{"dependencies": {"next": "15"}, "scripts": {"build": "next build"}}`, "next.config.mjs": `  // output: "export",`}, []string{`["next","start"]`}},
		{map[string]string{"package.json": `{"devDependencies": {"vite": "6"}, "scripts": {"build": "vite build"}}`}, []string{`"output":"dist"`, `["$STARLING_BIN","serve",".","--fallback","index.html","--check"]`}},
		{map[string]string{"requirements.txt": "", "app/main.py": "api = FastAPI()"}, []string{`requirements.txt uvicorn`, `"$PORT","app.main:api"]`}},
		{map[string]string{"pyproject.toml": "", "shop/wsgi.py": "get_wsgi_application()"}, []string{`install . gunicorn`, `"shop.wsgi"]`}},
		{map[string]string{"pyproject.toml": "", "uv.lock": "", "requirements.txt": "", "shop/wsgi.py": "get_wsgi_application()"}, []string{`uv sync --locked`, `pip install gunicorn`}},
		{map[string]string{"Gemfile": "gem 'puma'", "config.ru": ""}, []string{`"puma","--port","$PORT"]`}},
		{map[string]string{"Gemfile": "", "bin/rails": ""}, []string{`"secrets":["SECRET_KEY_BASE"]`}},
		{map[string]string{"Gemfile": "", "bin/rails": "", "Procfile": "release: bin/rails db:migrate"}, []string{`"5m0s","secrets":["SECRET_KEY_BASE"]`}},
		{map[string]string{"requirements.txt": "", "app.py": "import sqlite3", "Procfile": "web: python app.py\nrelease: python migrate.py"}, []string{`"hooks":{"pre":["python","migrate.py"],"timeout":"5m0s"`}},
		{map[string]string{"Procfile": "jobs: ./work"}, []string{`"jobs":{"run":["./work"]`}},
		{map[string]string{"Dockerfile": "FROM a\nEXPOSE 80\nVOLUME /data"}, []string{`"dockerfile":"Dockerfile"`, `"container":{"port":80,"volumes":{"data":"/data"}}`}},
		{map[string]string{"api/Containerfile": "FROM a\nRUN b"}, []string{`"context":"api"`, `"container":{}`}},
		{map[string]string{"Dockerfile": "FROM a\nEXPOSE 5432"}, []string{`"protocol":"tcp"`}},
		{map[string]string{"public/index.html": ""}, []string{`"output":"public"`, `"network":false`}},
		{
			map[string]string{"Procfile": "web: ./serve -p ${PORT:-5000} \"a b\"\r\nMail_Worker: ./work\r\nrelease: ./migrate\r\n"},
			[]string{`["sh","-c","./serve -p ${PORT:-5000} \"a b\""]`, `"mail-worker":{"run":["./work"]`, `"pre":["./migrate"]`},
		},
	} {
		dir := fstest.MapFS{}
		for name, text := range c.files {
			dir[name] = &fstest.MapFile{Data: []byte(text)}
		}
		detected, err := scaffold.Detect(dir, "")
		if err != nil {
			t.Fatal(err)
		}
		text := detected.File(scaffold.Name("My_Shop!"), "https://git.example/shop", "")
		if strings.Contains(string(text), "strategy") {
			t.Errorf("the file has a strategy:\n%s", text)
		}
		apps, err := appfile.Parse("starling.hcl", text)
		for i := range apps {
			if warnings := append(appcheck.Warnings(&apps[i], nil), appcheck.ZeroWarnings("starling.hcl", text)...); len(warnings) > 0 {
				t.Errorf("warnings %q for:\n%s", warnings, text)
			}
		}
		got, marshalErr := json.Marshal(apps)
		for _, want := range append(c.want, `"name":"my-shop"`, `"watch":"2m`) {
			if err := errors.Join(err, marshalErr); err != nil || !strings.Contains(string(got), want) {
				t.Errorf("want %s: %v\n%s", want, err, text)
			}
		}
	}
	if _, err := scaffold.Detect(fstest.MapFS{}, ""); !errors.Is(err, scaffold.ErrUnknown) {
		t.Errorf("an empty directory: %v", err)
	}
	if got := withoutCredentials("https://me:token@git.example/a"); got != "https://git.example/a" {
		t.Errorf("got %s", got)
	}
}
