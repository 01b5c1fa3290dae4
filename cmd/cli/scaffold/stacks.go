package scaffold

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

var plainWordRE = lazyregexp.New(`^[\w./@:-]+$`)

func shellQuote(word string) string {
	if plainWordRE().MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

func (a *App) detectGo(r repo) {
	a.Kind, a.offline = "Go", r.has("vendor/modules.txt")
	module := r.read("go.mod")
	if !strings.Contains(module, "mattn/go-sqlite3") {
		a.buildEnv["CGO_ENABLED"] = "0"
	}
	if strings.Contains(module, "require") && !r.has("go.sum") && !a.offline {
		a.buildEnv["GOFLAGS"] = "-mod=mod -modcacherw"
		a.notef("go.sum is missing, so each build creates it. Run go mod tidy, commit the result, and remove GOFLAGS.")
	}
	if r.has("Procfile") { // it names the programs as go install does
		a.build, a.env["PATH"] = []string{"go build -o bin/ ./..."}, "bin:$PATH"
	}
	if a.web != "" {
		return
	}
	var programs []string
	for _, name := range r.sources(".go") {
		if text := "\n" + r.read(name); strings.Contains(text, "\npackage main") && strings.Contains(text, "\nfunc main(") && !strings.Contains(text, "go:build ignore") {
			programs = append(programs, path.Dir(name))
		}
	}
	if programs = slices.Compact(programs); len(programs) == 0 {
		a.build = []string{"go build ./..."}
		return
	}
	main := programs[max(0, slices.IndexFunc(programs, hasServerName))]
	server, _ := r.find(r.sources(".go"), `\.ListenAndServe\(`)
	if !hasServerName(main) && slices.Contains(programs, path.Dir(server)) {
		main = path.Dir(server)
	}
	if a.goMain = main; len(programs) > 1 {
		a.Notes = append(a.Notes, fmt.Sprintf("The repository has %d programs, and the one in %q was chosen. Change build.command for another.", len(programs), main))
	}
	a.build, a.web = append(a.build, "go build -o bin/app "+shellQuote(strings.TrimSuffix("./"+main, "/."))), "bin/app"+r.goPortFlag(main)
	if defaulted, _ := r.find(r.sources(".go"), `\.Run\(\)`); defaulted != "" && strings.Contains(module, "gin-gonic/gin") {
		a.usesPort = true
	}
}

func hasServerName(dir string) bool {
	return slices.Contains([]string{".", "server", "web", "api"}, path.Base(dir))
}

var profilerRE = lazyregexp.New(`(?i)pprof|profil(?:er|ing)|debug|:6060"`)

// goPortFlag returns the arguments that pass $PORT to the program in dir, if it declares a flag for that.
func (r repo) goPortFlag(dir string) string {
	const declaration = `\b(?:p?flag|fs|flags|flagSet)\.(?:String|Int|Uint)\d*(?:P?\(|VarP?\([^,]+, *)`
	code := slices.DeleteFunc(r.sources(".go"), func(name string) bool {
		text := r.read(name)
		parsesForMain := strings.Contains(text, "flag.Parse()") && !strings.Contains(text, "package main")
		return path.Dir(name) != dir && !parsesForMain
	})
	if _, flag := r.find(code, declaration+`"((?:addr|address|listen|bind|http|port)", *"[\w.]*:\d+".*)`); flag != "" && !profilerRE().MatchString(flag) {
		name, _, _ := strings.Cut(flag, `"`)
		return " --" + name + " 127.0.0.1:$PORT"
	}
	if file, _ := r.find(code, declaration+`"port",`); file != "" {
		if address, _ := r.find([]string{file}, `(?i)port\w*(?: string)? *:?= *"[\w.]*:\d+"`); address != "" {
			return " --port 127.0.0.1:$PORT"
		}
		return " --port $PORT"
	}
	return ""
}

func (a *App) detectPython(r repo) {
	a.Kind, a.env["PATH"], a.env["PYTHONUNBUFFERED"] = "Python", ".venv/bin:$PATH", "1"
	server, code := "", r.sources(".py")
	module := func(file string) string { return strings.ReplaceAll(strings.TrimSuffix(file, ".py"), "/", ".") }
	django, _ := r.find(code, `get_wsgi_application\(`)
	fastAPI, asgiName := r.find(code, `(?m)^(\w+) *= *FastAPI\(`)
	flask, wsgiName := r.find(code, `(?m)^(\w+) *= *Flask\(`)
	switch {
	case a.web != "":
	case django != "":
		a.web, server = "gunicorn --bind 127.0.0.1:$PORT "+shellQuote(module(django)), " gunicorn"
	case fastAPI != "":
		a.web, server = "uvicorn --port $PORT "+shellQuote(module(fastAPI)+":"+asgiName), " uvicorn"
	case flask != "":
		a.web, server = "gunicorn --bind 127.0.0.1:$PORT "+shellQuote(module(flask)+":"+wsgiName), " gunicorn"
	case r.has("app.py"):
		a.web = "python app.py"
	case r.has("main.py"):
		a.web = "python main.py"
	}
	a.build = append([]string{"python3 -m venv .venv"}, r.installPython(server)...)
	a.Notes = append(a.Notes, "Machines need the same minor version of Python as the workers.")
	if django != "" {
		a.Kind = "Django"
		if static, _ := r.find(code, `(?m)^STATIC_ROOT`); static != "" {
			a.build = append(a.build, ".venv/bin/python manage.py collectstatic --noinput")
		}
		a.Notes, a.migrates = append(a.Notes, "Add your host names to ALLOWED_HOSTS, and 127.0.0.1 for health checks."), true
	}
}

func (a *App) detectRuby(r repo) {
	a.Kind, a.build = "Ruby", []string{"bundle config set --local path vendor/bundle", "bundle config set --local without development:test", "bundle install"}
	a.env["RACK_ENV"], a.env["LANG"] = "production", "C.UTF-8" // without a locale, Ruby reads files as ASCII
	if r.has("Procfile") {                                     // its commands may name a gem's program without bundle exec
		a.build, a.env["PATH"] = append(a.build, "bundle config set --local bin vendor/bundle/bin", "bundle binstubs --all"), "bin:vendor/bundle/bin:$PATH"
	}
	server := "bundle exec rackup --port $PORT"
	switch {
	case r.has("bin/rails"):
		a.Kind, server, a.secrets = "Rails", "bin/rails server --port $PORT --pid /dev/null", []string{"SECRET_KEY_BASE"}
		a.env["RAILS_ENV"], a.env["RAILS_LOG_TO_STDOUT"], a.buildEnv["RAILS_ENV"], a.buildEnv["SECRET_KEY_BASE_DUMMY"] = "production", "1", "production", "1"
		if r.has("app/assets") {
			a.build = append(a.build, "bin/rails assets:precompile")
		}
		a.Notes, a.migrates = append(a.Notes, "Set the secret SECRET_KEY_BASE with starling secret set before you deploy."), true
	case !r.has("config.ru"):
		server = ""
	case strings.Contains(r.read("Gemfile"), "puma"):
		server = "bundle exec puma --port $PORT"
	}
	a.web = cmp.Or(a.web, server)
	a.Notes = append(a.Notes, "Machines need Bundler, and the same version of Ruby as the workers.")
}

// plainServer returns the file of a Python or Node.js server that has no list of dependencies, or nothing.
func (r repo) plainServer() string {
	code := slices.DeleteFunc(r.sources(".py", ".js", ".mjs", ".cjs"), func(name string) bool {
		top, _, _ := strings.Cut(path.Dir(name), "/")
		return !slices.Contains([]string{".", "api", "app", "backend", "server", "src"}, top) || notServerCodeRE().MatchString(name)
	})
	name, _ := r.find(code, `serve_forever\(|\b(?:Flask|FastAPI|createServer|express)\(`)
	return name
}

func (a *App) usePlainServer(file string) {
	a.Kind, a.web, a.offline = "Node.js", "node "+shellQuote(file), true
	if path.Ext(file) == ".py" {
		a.Kind, a.web, a.env["PYTHONUNBUFFERED"] = "Python", "python3 "+shellQuote(file), "1"
	}
	a.notef("Machines need %s. If %s needs packages, list them in requirements.txt or package.json and run starling init --force.", a.Kind, file)
}
