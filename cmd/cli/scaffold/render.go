package scaffold

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

// File returns the app file of an app called name, whose repository is at url. dir is its directory there; empty: the root.
func (a *App) File(name, url, dir string) []byte {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("# %s app. Apply changes with: starling app apply starling.hcl", a.Kind)
	for _, note := range append(a.AllNotes(), a.Remarks...) {
		line("# %s", note)
	}
	line("\napp %s {\nsource {\ngit = %s", quote(name), quote(url))
	line("# branch = \"main\" # pushes to this branch deploy the app, once a webhook is set up")
	if dir != "" && !a.shares {
		line("paths = [%s] # other commits reuse the last build", quote(dir))
	}
	line("}\n\nbuild {")
	if a.image != nil {
		a.image.writeBuild(line)
	} else {
		a.writeBuild(line, dir)
	}
	line("network = %t # whether the build can download dependencies", !a.offline)
	writeMap(line, "env", a.buildEnv)
	line("}\n\ndeploy {")
	if a.image != nil {
		line(`deadline = "90m" # of a whole deployment, including its build`)
	}
	if a.targets != "" {
		line("targets = %s # each machine would have its own data", quote(a.targets))
	} else {
		line("# targets = \"role == web\" # without targets, every machine runs the app")
	}
	if !a.onlyServesFiles() && a.image == nil {
		line("# Only files in $STARLING_DATA_DIR are kept across releases. In env, write for example DB_PATH = \"$STARLING_DATA_DIR/app.db\".")
	}
	writeMap(line, "env", a.env)
	if len(a.secrets) > 0 {
		line("secrets = %s", list(a.secrets))
	} else {
		line("# secrets = [\"DATABASE_URL\"] # set with: starling secret set %s DATABASE_URL", name)
	}
	a.writeAssets(line)
	a.writeProcesses(line)
	a.writeRelease(line)
	line("}\n}")
	return hclwrite.Format([]byte(b.String()))
}

// writeRelease runs the release command where the app's database is. A worker cannot reach one that is on a machine.
func (a *App) writeRelease(line func(string, ...any)) {
	switch {
	case a.release == "":
	case a.localDatabase:
		line("\nhooks {\npre = %s # runs on the machine that has the database, before it switches", command(a.release))
		line("timeout = \"5m\"\nskip_on_rollback = [\"pre\"] # an earlier release's migration may fail on the newer database\n}")
	default:
		line("\nhooks {\ndeployment {\npre = %s # runs once, before any machine switches", command(a.release))
		line("}\n}")
	}
}

func (a *App) writeBuild(line func(string, ...any), dir string) {
	build := a.build
	if dir != "" {
		build = append([]string{"cd " + shellQuote(dir)}, build...)
	}
	line("# A worker runs this in a sandbox.\ncommand = %s", command(cmp.Or(strings.Join(build, " && "), "true")))
	line("output = %s # what machines receive", quote(path.Join(".", dir, a.output)))
}

func (m *image) writeBuild(line func(string, ...any)) {
	line("dockerfile = %s", quote(m.file))
	if m.context != "." {
		line("context = %s", quote(m.context))
	}
	if m.target != "" {
		line("target = %s", quote(m.target))
	}
	if m.memoryMB != 0 {
		line("memory_mb = %d # more than the heap that the Dockerfile asks for", m.memoryMB)
	}
	line(`timeout = "1h" # a large build may also need more memory_mb or disk_mb`)
}

func (m *image) writeContainer(line func(string, ...any)) {
	line("container {")
	if m.port != "" {
		line("port = %s", m.port)
	} else {
		line("# port = 80 # where the image listens; without it, the app must listen on $PORT")
	}
	if m.noInit {
		line("no_init = true # the image has its own init program")
	}
	writeMap(line, "volumes", m.volumes)
	line("}\n")
}

func (a *App) serves() bool { return a.image != nil || a.webCommand() != "" }

func (a *App) writeProcesses(line func(string, ...any)) {
	if a.webCommand() != "" && len(a.workers) > 0 {
		line("\nprocess \"web\" {")
		a.writeWeb(line)
		line("}")
	} else if a.serves() {
		line("")
		a.writeWeb(line)
	}
	for _, name := range slices.Sorted(maps.Keys(a.workers)) {
		line("\nprocess %s {", quote(name))
		writeWorker(line, a.workers[name])
		line("}")
	}
}

func (a *App) writeWeb(line func(string, ...any)) {
	if a.image != nil {
		a.image.writeContainer(line)
	} else {
		line("run = %s", a.webCommand())
	}
	if a.fixedPort != "" {
		line("port = %s\nswitch = \"stop-first\" # the previous release stops before the next one starts", a.fixedPort)
		line(`# deregister_delay = "30s" # behind a load balancer other than Traefik: keep serving until it has removed the machine`)
	} else {
		line("# port = 8080 # where clients connect; by default each machine picks a free port")
		line("switch = \"proxy\" # a new release gets traffic only when it is healthy")
		if a.plainTCP {
			line(`proxy { protocol = "tcp" } # if the program speaks plain HTTP, use "http"`)
		} else if a.health == "" {
			line("proxy { protocol = \"http\" } # if the program does not speak plain HTTP, use \"tcp\"")
		}
	}
	if a.health != "" {
		line("\nhealth {\nhttp = %s\n}", quote("http://127.0.0.1:$PORT"+a.health))
	} else {
		line("\nhealth {\n# An HTTP check is better: http = \"http://127.0.0.1:$PORT/healthz\"\ntcp = \"127.0.0.1:$PORT\"\n}")
	}
}

func writeMap(line func(string, ...any), key string, values map[string]string) {
	if len(values) == 0 {
		return
	}
	line("%s = {", key)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		line("%s = %s", name, quote(values[name]))
	}
	line("}")
}

func quote(s string) string { return string(hclwrite.TokensForValue(cty.StringVal(s)).Bytes()) }

func list(words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = quote(word)
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}

var needsNoShellRE = lazyregexp.New(`^[\w./-]+( +([\w./@:=,-]|\$PORT\b)+)*$`)

// command returns a shell command as an argument list, without the shell if it needs none.
func command(script string) string {
	if needsNoShellRE().MatchString(script) && !strings.HasPrefix(script, "cd ") && !strings.HasPrefix(script, "exec ") {
		return list(strings.Fields(script))
	}
	return list([]string{"sh", "-c", script})
}
