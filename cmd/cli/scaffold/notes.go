package scaffold

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
	"github.com/starlingdeploy/starling/internal/webfiles"
)

// notef adds a note, on one line because it becomes a comment.
func (a *App) notef(format string, args ...any) {
	a.Notes = append(a.Notes, strings.Join(strings.Fields(fmt.Sprintf(format, args...)), " "))
}

func (a *App) remarkf(format string, args ...any) {
	a.Remarks = append(a.Remarks, strings.Join(strings.Fields(fmt.Sprintf(format, args...)), " "))
}

// AllNotes returns Notes, and one about a missing health route.
func (a *App) AllNotes() []string {
	notes := slices.Clone(a.Notes)
	if (a.web != "" || a.image != nil) && a.health == "" && !a.plainTCP {
		condition := "unless / answers with a server error"
		if a.fixedPort != "" {
			condition = "once it accepts connections"
		}
		notes = append(notes, "No health route was found, so a new release counts as healthy "+condition+". Set health.http to a page that must work.")
	}
	return notes
}

var manifests = []string{"go.mod", "package.json", "requirements.txt", "pyproject.toml", "Gemfile"}

var notServerCodeRE = lazyregexp.New(`^(?:public|static|tools)/|\.min\.js$`)

// noteLocalState warns of data that the app may keep beside its code, and reports whether it has found any.
func (a *App) noteLocalState(r repo) bool {
	var found []string
	names := append(r.sources(".go", ".js", ".mjs", ".cjs", ".ts", ".py", ".rb", ".prisma"), manifests...)
	names = slices.DeleteFunc(names, notServerCodeRE().MatchString)
	for i, kind := range []struct{ name, pattern string }{ // databases first
		{"SQLite", `["'/:.-]sqlite3?\b|\bsqlite3\b|aiosqlite|@libsql/`},
		{"an embedded database", `\b(?:bbolt|boltdb|dgraph-io/badger|goleveldb|pocketbase/pocketbase|lowdb|nedb|tinydb)\b`},
		{"local files", `\b(?:append|write)File(?:Sync)?\(|\bos\.(?:WriteFile|Create)\(|\bopen\([^()]*, *["'][wa]b?\+?["']`},
		{"uploads", `\b(?:multer|formidable|express-fileupload|FormFile|MEDIA_ROOT|UPLOAD_(?:FOLDER|DIR)|UploadFile|carrierwave|has_(?:one|many)_attached)\b`},
	} {
		if name, _ := r.find(names, kind.pattern); name != "" {
			found, a.localDatabase = append(found, kind.name+" ("+name+")"), a.localDatabase || i < 2
		}
	}
	if len(found) == 0 {
		return false
	}
	a.notef("The app seems to use %s. It no longer sees files beside its code after a deployment. If they matter, keep them in $STARLING_DATA_DIR, "+
		"of which each machine has its own.", strings.Join(found, " and "))
	return true
}

// noteMigrations says where migrations belong, unless the app file already runs them there.
func (a *App) noteMigrations(localState bool) {
	switch {
	case a.release != "" && localState && !a.localDatabase:
		a.notef("The release command runs on a worker, which has no $STARLING_DATA_DIR. If it changes local data, move it to deploy.hooks.pre, with skip_on_rollback = [\"pre\"].")
	case a.release != "" || !a.migrates:
	case a.localDatabase:
		a.notef("Run migrations in deploy.hooks.pre, on the machine that has the database, with skip_on_rollback = [\"pre\"].")
	default:
		a.notef("Run migrations in a deployment hook.")
	}
}

// noteServices names the database servers for which the app has a client library.
func (a *App) noteServices(r repo) {
	var found []string
	for _, service := range []struct{ name, pattern string }{
		{"PostgreSQL", `["'](?:pg|postgres)["']|lib/pq|jackc/pgx|psycopg|asyncpg`},
		{"MySQL", `(?i)mysql`},
		{"MongoDB", `mongo`},
		{"Redis", `redis\b`},
	} {
		if name, _ := r.find(manifests, service.pattern); name != "" {
			found = append(found, service.name)
		}
	}
	if slices.ContainsFunc(found, func(name string) bool { return name != "Redis" }) { // SQLite is then for development
		a.localDatabase = false
	}
	if len(found) > 0 {
		a.notef("The app has a client for %s. This file starts no database. If the app needs one, pass its address in deploy.env or deploy.secrets.", strings.Join(found, ", "))
	}
}

var fileServerRE = lazyregexp.New(`(?:^ *|&& |npx |-m )(http[.-]server|serve|php -S)(?: |$)`)

func (a *App) noteRequirements(r repo) {
	if m := fileServerRE().FindStringSubmatch(a.web + " && " + strings.TrimSpace(a.script)); m != nil && a.site == nil {
		a.notef("The start command runs %s, which can publish every file in its directory, including .env and source code. "+
			`For a static site, prefer run = ["$STARLING_BIN", "serve", "DIR"].`, m[1])
	}
	if r.has("Procfile") || a.script != "" && a.site == nil && !strings.HasPrefix(a.web, "npm ") {
		a.notef("The commands in this file are copies. If you change the Procfile or the start script, change them too, and apply the file.")
	}
	if name := r.first("Procfile.txt", "procfile", "ProcFile"); name != "" && !r.has("Procfile") {
		a.notef("%s is ignored. To use it, rename it to Procfile and run starling init --force.", name)
	}
	if name := r.first("poetry.lock", "Pipfile.lock", "bun.lock", "bun.lockb"); name != "" && len(a.build) > 0 && !strings.Contains(a.build[0], " bun@") {
		a.notef("build.command does not use %s. To get its versions, install that package manager on the workers and call it.", name)
	}
	if strings.Contains(strings.ReplaceAll(a.web+" "+a.script, "=", " "), "--env-file ") {
		a.notef("The app fails to start unless the file of --env-file is committed. Remove that option, and use starling secret import.")
	}
	block := "build"
	if !a.onlyServesFiles() {
		block = "deploy"
		localState := a.noteLocalState(r)
		a.noteServices(r)
		a.noteMigrations(localState)
	}
	if name := r.first(".env.example", ".env.sample", ".env.template", ".env.local.example", ".env"); name != "" && len(a.build) > 0 {
		a.notef("Starling does not read %s. Set the variables that the app needs in %s.env or %[2]s.secrets.", name, block)
	}
}

// hostingRuleFiles configure other web servers and hosting services, and may restrict access.
var hostingRuleFiles = []string{
	"_headers", "_redirects", ".htaccess", ".htpasswd", "web.config", "nginx.conf", "default.conf", "Caddyfile", "Staticfile.auth",
	"netlify.toml", "vercel.json", "firebase.json", "static.json", "staticwebapp.config.json",
}

// servers lists the source files that seem to start a server.
func (r repo) servers(extensions ...string) []string {
	return slices.DeleteFunc(r.sources(extensions...), func(name string) bool {
		return notServerCodeRE().MatchString(name) || !serverCodeRE().MatchString(r.read(name))
	})
}

var serverCodeRE = lazyregexp.New(`\.listen\([^)]*(?i:port|\d{4})|\b(?:express|createServer|[Ff]astify|Koa|Hono|Flask|FastAPI|serve_forever|ListenAndServe|(?:Bun|Deno)\.serve)\(`)

// noteUnservedFiles warns if a site's directory holds files that suggest a server.
func (a *App) noteUnservedFiles(r repo) {
	if servers := r.servers(".js", ".mjs", ".cjs", ".ts", ".mts", ".py", ".go"); len(servers) > 0 {
		a.notef("Only files are served, and the server in %s does not run. If the site needs it, add a start script or a Procfile and run starling init --force.", servers[0])
	}
	dir := path.Join(a.output, a.site.dir)
	extensions := webfiles.PrivateExtensions()
	for i := range extensions {
		extensions[i] = "." + extensions[i]
	}
	for _, name := range r.sources(extensions...) {
		if path.Base(name)[0] != '.' && (dir == "." || strings.HasPrefix(name, dir+"/")) {
			a.notef("A static site cannot use files such as %s. If the app needs a server, set deploy.run.", name)
			break
		}
	}
	rules := slices.DeleteFunc(r.sources("", ".htaccess", ".htpasswd", ".json", ".toml", ".conf", ".config", ".auth"), func(name string) bool {
		return !slices.Contains(hostingRuleFiles, path.Base(name))
	})
	if len(rules) > 0 {
		a.notef("The file server ignores %s, including any password protection. Put a proxy such as Caddy in front for those rules.",
			strings.Join(rules[:min(len(rules), maxNamedFiles)], " and "))
	}
	if name := r.first("functions", "netlify/functions", "api", "_worker.js"); name != "" {
		a.notef("Starling runs no serverless functions. If %s holds some, they will not work, and you must keep their source out of build.output.", name)
	}
	if dir == "." {
		a.notef("The files in this directory become public. To publish only a subdirectory, name it in build.output.")
	}
}
