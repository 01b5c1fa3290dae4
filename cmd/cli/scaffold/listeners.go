package scaffold

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

// maxContextLines bounds the search for the blocks around a line.
const maxContextLines = 30

const backends = `redis|postgres|mysql|mongo|memcache|kafka|amqp`

var (
	portNumberRE = lazyregexp.New(literalListen + "|" + literalPort)
	listenCallRE = lazyregexp.New(`\.Listen(?:AndServe(?:TLS)?)?\(|(?:(?i:app|server)|\))\.listen\(|\.listen\([^)]*(?i:port|addr|\d)|(?:HTTP|TCP)Server\(\(|` +
		`\.(?:Run|Start)\((?:"[\w.]*:|[\w.*]*(?i:addr|port))|\.run(?:_app)?\((?:.*, *)?port *=`)
	// otherPurposeRE matches the names of secondary servers, and of services to which an app connects.
	otherPurposeRE = lazyregexp.New(`(?i)pprof|profil|debug(?:ger|py)|metric|prom(?:http|etheus)|expvar|inspect|livereload|statsd|otlp|jaeger|` +
		backends + `|smtp|dial\w*\(`)
	// sideNameREs match names that a main server may have too, so they only rank the servers. The likeliest comes first.
	sideNameREs = []*regexp.Regexp{regexp.MustCompile(`(?i)admin`), regexp.MustCompile(`(?i)debug`), regexp.MustCompile(`(?i)health(?:[^c]|ch|$)|probe|liveness|readiness`)}
	// profilerCallRE matches a debug server in the background with Go's default handler.
	profilerCallRE = lazyregexp.New(`(?is)debug.*\bgo .*, nil\)`)
	toolRE         = lazyregexp.New(`(?i)\bgo |pprof|profil|debug(?:ger|py)|localhost:|9229`)
	// backlogRE matches the usual lengths of a socket's queue in Python.
	backlogRE    = lazyregexp.New(`\.listen\((?:10|20|32|50|64|100|128|256|512|1024)\)`)
	middlewareRE = lazyregexp.New(`, *[\w.]+\(.*`)
	scriptDirRE  = lazyregexp.New(`\b(?:tools|scripts|mocks?)/`)
	backendRE    = lazyregexp.New(`(?i)` + backends)
	// noPurposeRE matches text whose words do not describe a port: an option, or a message.
	noPurposeRE = lazyregexp.New(`\bdebug *= *[\w.]+|console\.log\(.*`)
)

// otherPorts are the usual ones of profilers, debuggers and databases.
var otherPorts = []string{"6060", "9229", "1433", "3306", "5432", "5672", "6379"}

// portUse is a statement that names a port, listens, or both.
type portUse struct {
	file, port string
	text       string
	listens    bool
	entry      bool // the start command names the file
	separate   bool // the file belongs to another program
	other      bool // the port, or the code that leads to it, suggests another purpose
	suspect    bool // the file's name, or the rest of the statement, does
	side       int  // 0, or the rank of its name in sideNameREs, from 1
	tool       bool // it looks like an optional profiler or debugger
	metrics    bool // the two lines before it set up metrics
}

type portUses []portUse

var (
	continuationRE = lazyregexp.New(`(\.listen\()\s*(\{?)\s*`)
	assignmentRE   = lazyregexp.New(`(\w+) *:?=`)
	wordRE         = lazyregexp.New(`\w+`)
	bareListenRE   = lazyregexp.New(`\.listen\(|, nil\)`)
	httpsRE        = lazyregexp.New(`(?i)https[^:e]|443\b|TLS\(`) // but not httpServer
)

// portUses reads the code of an app that the command start runs. goMain is the directory of its main package, or "".
func (r repo) portUses(code []string, start, goMain string) (uses portUses) {
	for _, name := range code {
		entry := path.Dir(name) == goMain || slices.ContainsFunc(strings.Fields(start), func(word string) bool { return path.Clean(word) == name || path.Clean(word)+".js" == name })
		label := strings.TrimPrefix(name, goMain)
		if entry && goMain == "" { // it names the app
			label = ""
		}
		text := continuationRE().ReplaceAllString(commentLineRE().ReplaceAllString(r.read(name), ""), "$1$2")
		if path.Ext(name) == ".py" {
			text = backlogRE().ReplaceAllString(text, "")
		}
		separate := !entry && (strings.Contains(text, "package main") || scriptDirRE().MatchString(name))
		lines := strings.Split(text, "\n")
		for i, line := range lines {
			for callbacks, part := range callbackRE().Split(line, -1) { // a callback and its caller have separate purposes
				for statement := range strings.SplitSeq(part, ";") {
					use, before := portUse{file: name, text: statement, entry: entry, separate: separate}, statement
					use.listens = listenCallRE().MatchString(statement) || entry && strings.Contains(statement, ".listen(")
					if m := portNumberRE().FindStringSubmatch(statement); m != nil {
						use.port = m[1] + m[2]
						before, _, _ = strings.Cut(statement, m[0])
					} else if !use.listens {
						continue
					}
					if callbacks == 0 {
						before = blocksAround(lines, i) + before
					}
					if use.listens { // servers often start in the function that connects to one
						before = backendRE().ReplaceAllString(before, "")
					}
					use.other = slices.Contains(otherPorts, use.port) || hasOtherPurpose(before) || profilerCallRE().MatchString(before+statement)
					use.tool = toolRE().MatchString(before + statement)
					use.metrics = strings.Contains(strings.Join(lines[max(0, i-2):i], ""), "/metrics")
					use.side = sideRank(before + middlewareRE().ReplaceAllString(statement, "") + " " + label)
					use.suspect = hasOtherPurpose(name + " " + statement)
					uses = append(uses, use)
				}
			}
		}
	}
	return uses
}

func hasOtherPurpose(text string) bool {
	return otherPurposeRE().MatchString(noPurposeRE().ReplaceAllString(text, ""))
}

func sideRank(text string) int {
	text = noPurposeRE().ReplaceAllString(text, "")
	for i, name := range slices.Backward(sideNameREs) {
		if name.MatchString(text) {
			return i + 1
		}
	}
	return 0
}

// blocksAround returns the first lines of the blocks that contain line i, judged by indentation. It omits callbacks,
// in which servers often start once a database is connected.
func blocksAround(lines []string, i int) string {
	indent := func(line string) int { return len(line) - len(strings.TrimLeft(line, " \t")) }
	var heads strings.Builder
	depth := indent(lines[i])
	for _, line := range slices.Backward(lines[max(0, i-maxContextLines):i]) {
		if strings.TrimSpace(line) == "" || indent(line) >= depth {
			continue
		}
		if callbackRE().MatchString(line) {
			break
		}
		depth = indent(line)
		heads.WriteString(line + "\n")
	}
	return heads.String()
}

var callbackRE = lazyregexp.New(`=>|function *\(`)

func (u portUses) without(drop func(portUse) bool) portUses {
	return slices.DeleteFunc(slices.Clone(u), drop)
}

// prefer returns the uses that meet a condition, or all of them if none does.
func (u portUses) prefer(wanted func(portUse) bool) portUses {
	if !slices.ContainsFunc(u, wanted) {
		return u
	}
	return u.without(func(p portUse) bool { return !wanted(p) })
}

// readVariableOf reports whether any of the statements names the variable that another one assigns.
func (u portUses) readVariableOf(assignment portUse) bool {
	m := assignmentRE().FindStringSubmatch(assignment.text)
	return m != nil && slices.ContainsFunc(u, func(p portUse) bool { return slices.Contains(wordRE().FindAllString(p.text, -1), m[1]) })
}

func (p portUse) probes() bool { return p.side == len(sideNameREs) }

// preferMain returns the uses in the started program whose names least suggest a side server.
func (u portUses) preferMain() portUses {
	u = u.prefer(func(p portUse) bool { return !p.separate })
	if slices.ContainsFunc(u, func(p portUse) bool { return p.side == 0 }) {
		u = u.without(func(p portUse) bool { return p.side > 0 && !p.probes() })
	}
	u = u.prefer(func(p portUse) bool { return p.entry })
	for side := range sideNameREs {
		u = u.prefer(func(p portUse) bool { return p.side == side })
	}
	return u
}

// candidates returns the ports that most likely belong to the app's main server, in the order of the code.
func (u portUses) candidates() portUses {
	u = u.without(func(p portUse) bool { return p.other })
	if likely := u.without(func(p portUse) bool { return p.suspect }); slices.ContainsFunc(likely, func(p portUse) bool { return p.listens }) {
		u = likely
	}
	all := u.without(func(p portUse) bool { return !p.listens })
	listeners := all.preferMain().
		prefer(func(p portUse) bool { return !httpsRE().MatchString(p.text) }).
		prefer(func(p portUse) bool { return !p.metrics })
	if len(listeners) > 0 && !slices.ContainsFunc(listeners, func(p portUse) bool { return p.port == "" }) {
		return listeners
	}
	ofSideServer := func(p portUse) bool {
		return p.side > 0 && len(all) > 1 && !slices.ContainsFunc(listeners, func(main portUse) bool { return main.side == p.side })
	}
	named := u.without(func(p portUse) bool { return p.listens || ofSideServer(p) }).
		prefer(listeners.readVariableOf).
		preferMain().
		prefer(func(p portUse) bool { return !strings.Contains(p.text, `"localhost:`) })
	// Beside a listener whose port is unknown, a bare number or Go's default handler suggests a side server.
	literal := listeners.without(func(p portUse) bool { return p.port == "" || bareListenRE().MatchString(p.text) })
	return u.without(func(p portUse) bool { return !slices.Contains(named, p) && !slices.Contains(literal, p) })
}

// serverPort returns the port of the app's main server, or nothing if the code leaves a doubt.
func (u portUses) serverPort() string {
	if u = u.candidates(); len(u) == 0 || slices.ContainsFunc(u, func(p portUse) bool { return p.port != u[0].port }) {
		return ""
	}
	return u[0].port
}

// guess returns the first candidate, or else the port of the only listener, whatever its name, unless that looks like a tool.
func (u portUses) guess() string {
	if candidates := u.candidates(); len(candidates) > 0 {
		return candidates[0].port
	}
	if u = u.without(func(p portUse) bool { return !p.listens }); len(u) == 1 && !u[0].tool {
		return u[0].port
	}
	return ""
}

// hasProbeServer reports whether health probes seem to go to another listener than that of the given port.
func (u portUses) hasProbeServer(port string) bool {
	u = u.without(func(p portUse) bool { return !p.listens || p.separate })
	return len(u) > 1 && slices.ContainsFunc(u, func(p portUse) bool { return p.probes() && p.port != port })
}

// rulesOut reports whether the code seems to use a port for something other than the main server.
func (u portUses) rulesOut(port string) bool {
	return slices.ContainsFunc(u, func(p portUse) bool { return p.port == port && (p.other || p.suspect || p.side > 0) })
}

// describe lists the first ports with their files.
func (u portUses) describe() string {
	var found []string
	for _, p := range u {
		if text := p.port + " (" + p.file + ")"; p.port != "" && len(found) < maxNamedFiles && !slices.Contains(found, text) {
			found = append(found, text)
		}
	}
	return strings.Join(found, ", ")
}
