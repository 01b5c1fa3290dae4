package scaffold

import (
	"slices"
	"strings"
	"sync"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

// Patterns in source code.
const (
	literalListen  = `\.listen\(\s*(?:\{\s*port: *)?["']?([1-9]\d{1,4})\b`
	variableListen = `\.listen\(\s*(?:\{\s*port(?:: *[^\d\s"']| *[,}])|[^\d\s"'{])`
	portVariable   = `\.PORT\b|["'$]PORT\b|\bPORT\b[^;{}]*\} *= *process\.env|\bPORT: *[a-zA-Z]\w*[.(]`
	otherVariable  = `(?:\benv\.|\b(?i:getenv|lookupenv|environ\.get)\(["'])((?:APP|SERVER|HTTP|WEB|NODE|LISTEN)_PORT|port)\b`
	portArgument   = `(?i:port) *= *(?:\w+\()?process\.argv\[2\]`
	socketServer   = `\bnet(?:["']\))?\.(?:createServer|Listen)\(|TCPServer\b|\basyncio\.start_server\(|\.accept\(\)`
	httpLibrary    = `(?i)http(?:[^s:]|s[^:])|grpc|[aw]sgi|\b(?:express|fastify|koa|hono|hapi|nestjs|nuxt|astro|svelte|react|flask|fastapi|django|tornado|sinatra|rack|rails|gin|gofiber|labstack)\b`
	literalPort    = `(?:"(?:0\.0\.0\.0|localhost)?:|ListenAndServe\("127\.0\.0\.1:|Server\(\([^,]*, *|\b(?i:port)(?:(?:: *number)? *:?=|["'],) *["']?)([1-9]\d{3})\b`
)

var scriptPortRE = lazyregexp.New(`(?:\bPORT=| -p | --port[ =])([1-9]\d{3})\b`)

// detectPort decides whether the server takes its port from a variable, or has a fixed one.
func (a *App) detectPort(r repo, code []string) {
	match := func(pattern string) string {
		_, group := r.find(code, pattern)
		return group
	}
	uses := sync.OnceValue(func() portUses { return r.portUses(code, a.web+" "+a.script, a.goMain) })
	listensOnLiteral := func() bool {
		return uses().without(func(p portUse) bool { return p.suspect || p.side > 0 || !p.listens }).serverPort() != ""
	}
	usePort := func(port string) {
		a.useFixedPort(port)
		served := append(uses().candidates(), uses().without(func(p portUse) bool { return !p.listens })...)
		if others := served.without(func(p portUse) bool { return p.port == port }).describe(); others != "" {
			a.remarkf("The main server seems to listen on port %s, and another on %s. Check deploy.port.", port, others)
		}
		if uses().hasProbeServer(port) { // the main server lacks its route
			a.health = ""
		}
	}
	switch inScript := scriptPortRE().FindStringSubmatch(a.script); {
	case inScript != nil && !strings.Contains(a.web, "$PORT"):
		a.useFixedPort(inScript[1])
	case a.usesPort || strings.Contains(a.web+a.script, "PORT"):
	case a.Kind == "Node.js" && match(variableListen) == "" && listensOnLiteral():
		usePort(uses().serverPort())
	case match(portVariable) != "":
	case match(otherVariable) != "":
		a.env[match(otherVariable)] = "$PORT"
	case match(portArgument) != "" && len(strings.Fields(a.web)) == 2:
		a.web += " $PORT"
	case uses().serverPort() != "":
		usePort(uses().serverPort())
		if match(`"(?:localhost|127\.0\.0\.1):`+a.fixedPort+`"`) != "" {
			a.notef("The server seems to listen only on localhost, where other hosts cannot reach it.")
		}
	case r.configuredPort() != "" && !uses().rulesOut(r.configuredPort()):
		a.useFixedPort(r.configuredPort())
	case uses().guess() != "":
		usePort(uses().guess())
	default:
		if found := uses().describe(); found != "" {
			a.remarkf("The server's port is unknown. The code names %s, which may have another purpose.", found)
		}
		a.notef(`The code does not seem to read PORT. Make the server listen on $PORT. ` +
			`Otherwise set deploy.port and switch = "stop-first", and remove any proxy and traffic blocks.`)
	}
}

// configuredPort returns the port of the README's local URL, if a configuration file or the code also has that number.
func (r repo) configuredPort() string {
	_, port := r.find([]string{"README.md", "readme.md", "Readme.md"}, `http://(?:localhost|127\.0\.0\.1):([1-9]\d{3})\b`)
	if port == "" {
		return ""
	}
	_, port = r.find(r.sources(".json", ".yaml", ".yml", ".toml", ".go", ".js", ".ts"), `(?i)(?:port|addr)\w*["']?[ :=]+["']?:?(`+port+`)\b`)
	return port
}

func (a *App) useFixedPort(port string) {
	a.fixedPort = port
	a.notef("The server listens on port %s, so only one copy fits on a host: for a local trial, use starling dev --regions 1 --machines 1. "+
		`If it listened on $PORT, switch = "proxy" would deploy it without downtime.`, port)
}

// servesPlainTCP reports whether the code accepts connections itself, and nothing in it suggests HTTP.
func (r repo) servesPlainTCP(code []string) bool {
	if name, _ := r.find(slices.Concat(manifests, code), httpLibrary); name != "" {
		return false
	}
	name, _ := r.find(code, socketServer)
	return name != ""
}
