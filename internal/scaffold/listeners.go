package scaffold

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"
)

// maxContextLines bounds the search for the blocks around a line.
const maxContextLines = 30

const (
	backends = `redis|postgres|mysql|mongo|memcache|kafka|amqp`
	clients  = backends + `|smtp|dial\w*\(`
	tools    = `pprof|profil(?:er|ing)|debug(?:ger|py)|pydevd|inspector|livereload`
)

var (
	portNumberRE = regexp.MustCompile(literalListen + "|" + literalPort)
	listenCallRE = regexp.MustCompile(`\.Listen(?:AndServe)?\(|(?:(?i:app|server)|\))\.listen\(|\.listen\([^)]*(?i:port|addr|\d)|(?:HTTP|TCP)Server\(\(|` +
		`\.(?:Run|Start)\((?:"[\w.]*:|[\w.*]*(?i:addr|port))`)
	// servingRE matches the arguments with which a server may be set up.
	servingRE = regexp.MustCompile(`http\.Server\{[^}]*|\b(?i:run|run_app|serve|server)\([^)]*`)
	// purposeRE matches the names of secondary servers, and of services to which an app connects.
	purposeRE = regexp.MustCompile(`(?i)` + tools + `|debug(?:[_ -]?(?:addr|port))?|admin|health|probe|liveness|readiness|` +
		`profil|metric|prom(?:http|etheus)|expvar|inspect|statsd|otlp|jaeger|\b(?:tools|scripts|mocks?)/|` + clients)
	backendRE = regexp.MustCompile(`(?i)` + backends)
	clientRE  = regexp.MustCompile(`(?i)` + clients)
	toolRE    = regexp.MustCompile(`(?i)` + tools)
	// noPurposeRE matches text whose words do not describe a port: an option, a message, or middleware.
	noPurposeRE    = regexp.MustCompile(`\bdebug *= *[\w.]+|console\.log\(.*|, *[\w.]+\((?:mux|router|handler|r|h)\)`)
	continuationRE = regexp.MustCompile(`(\.listen\()\s*(\{?)\s*`)
	assignmentRE   = regexp.MustCompile(`(\w+) *:?=`)
	wordRE         = regexp.MustCompile(`\w+`)
	httpsRE        = regexp.MustCompile(`(?i)https[^:e]|443\b`) // but not httpServer
	backgroundRE   = regexp.MustCompile(`(?m)^\s*go `)
	serveCallRE    = regexp.MustCompile(`\b(?:run|run_app|serve)\(.*\bport *[:=]`)
	backlogRE      = regexp.MustCompile(`\.listen\((?:[1-79]\d|\d{3})\)`) // in Python, the length of a queue
	callbackRE     = regexp.MustCompile(`=>|function *\(`)

	databasePorts = []string{"1433", "3306", "5432", "5672", "6379"}
	// otherPorts are the usual ones of profilers, debuggers and databases.
	otherPorts = append([]string{"6060", "9229"}, databasePorts...)

	// mainPurposes are those that a main server may have too, the likeliest first.
	mainPurposes = []string{"", "admin", "debug", "health"}
)

// portUse is a statement that names a port, listens, or both.
type portUse struct {
	file, port, text string
	purpose          string // a word in the code or the file's name, or else one of otherPorts
	labeled          bool   // the code that leads to the port has such a word
	listens          bool
	served           bool // the port or its variable is an argument of a server
	entry            bool // the start command names the file
	aside            bool // it serves Go's default handler in the way that a profiler does
	foreign          bool // it is a profiler, a debugger or a client
}

type portUses []portUse

// portUses reads the code of an app that the command start runs. goMain is the directory of its main package, or "".
func (r repo) portUses(code []string, start, goMain string) (uses portUses) {
	var serving []string
	for _, name := range code {
		text := continuationRE.ReplaceAllString(commentLineRE.ReplaceAllString(r.read(name), ""), "$1$2")
		serving = append(serving, servingRE.FindAllString(text, -1)...)
		entry, label := path.Dir(name) == goMain, strings.TrimPrefix(name, goMain)
		if slices.ContainsFunc(strings.Fields(start), func(word string) bool { return path.Clean(word) == name || path.Clean(word)+".js" == name }) {
			entry, label = true, ""
		} else if !entry && strings.Contains(text, "package main") {
			label = "tools/" // another program
		}
		if path.Ext(name) == ".py" {
			text = backlogRE.ReplaceAllString(text, "")
		}
		lines, profiles := strings.Split(text, "\n"), strings.Contains(text, `"net/http/pprof"`)
		for i, line := range lines {
			for callbacks, part := range callbackRE.Split(line, -1) { // a callback and its caller have separate purposes
				for statement := range strings.SplitSeq(part, ";") {
					use, before := portUse{file: name, text: statement, entry: entry}, statement
					use.listens = listenCallRE.MatchString(statement) || serveCallRE.MatchString(statement) || entry && strings.Contains(statement, ".listen(")
					if m := portNumberRE.FindStringSubmatch(statement); m != nil {
						use.port = m[1] + m[2]
						before, _, _ = strings.Cut(statement, m[0])
					} else if !use.listens {
						continue
					}
					if callbacks == 0 {
						before = blocksAround(lines, i) + before
					}
					uses = append(uses, use.classified(noPurposeRE.ReplaceAllString(before, ""), label, profiles))
				}
			}
		}
	}
	arguments := wordRE.FindAllString(strings.Join(serving, " "), -1)
	for i, use := range uses {
		uses[i].served = use.isAmong(arguments)
	}
	return uses
}

// classified adds what the code before the port and the file's name suggest. profiles: the file imports Go's profiler.
func (p portUse) classified(before, label string, profiles bool) portUse {
	if p.listens { // servers often start in the function that connects to one
		before = backendRE.ReplaceAllString(before, "")
	}
	code := before + " " + noPurposeRE.ReplaceAllString(p.text, "")
	p.purpose, p.labeled = strings.ToLower(purposeRE.FindString(code+" "+label)), purposeRE.MatchString(before)
	named, background := p.purpose != "" && p.purpose != "admin", backgroundRE.MatchString(before)
	p.aside = (background || profiles) && strings.Contains(p.text, ", nil)")
	sideServer := p.aside && named || background && p.secondary()
	client := !listenCallRE.MatchString(p.text) && (clientRE.MatchString(before) || slices.Contains(databasePorts, p.port))
	p.foreign = toolRE.MatchString(code) || sideServer || client
	if slices.Contains(otherPorts, p.port) {
		p.foreign = p.foreign || named || background || strings.Contains(p.text, `"localhost:`)
		p.purpose = cmp.Or(p.purpose, p.port)
	}
	return p
}

func (p portUse) secondary() bool { return !slices.Contains(mainPurposes, p.purpose) }

// isAmong reports whether the words have the statement's port, or the variable that it assigns.
func (p portUse) isAmong(words []string) bool {
	m := assignmentRE.FindStringSubmatch(p.text)
	return slices.Contains(words, p.port) || m != nil && slices.Contains(words, m[1])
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
		if callbackRE.MatchString(line) {
			break
		}
		depth = indent(line)
		heads.WriteString(line + "\n")
	}
	return heads.String()
}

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

// read reports whether any of the statements names the port or variable of an assignment.
func (u portUses) read(assignment portUse) bool {
	return slices.ContainsFunc(u, func(p portUse) bool { return assignment.isAmong(wordRE.FindAllString(p.text, -1)) })
}

// share reports whether any of the statements has the purpose of another one.
func (u portUses) share(other portUse) bool {
	return slices.ContainsFunc(u, func(p portUse) bool { return p.purpose == other.purpose })
}

// likeliest returns the uses that most likely belong to the main server. Names only rank them, so one always remains.
func (u portUses) likeliest() portUses {
	for _, purpose := range mainPurposes {
		u = u.prefer(func(p portUse) bool { return p.purpose == purpose })
	}
	return u.prefer(func(p portUse) bool { return p.entry }).
		prefer(func(p portUse) bool { return !p.labeled }).
		prefer(func(p portUse) bool { return !httpsRE.MatchString(p.text) })
}

// serverPort returns the first port of the likeliest listeners, or nothing if the code does not have it.
func (u portUses) serverPort() string {
	all := u.without(func(p portUse) bool { return !p.listens })
	u = u.without(func(p portUse) bool { return p.foreign })
	listeners := u.without(func(p portUse) bool { return !p.listens }).likeliest()
	if slices.ContainsFunc(u, func(p portUse) bool { return p.served && p.purpose == "" }) { // a framework may listen
		listeners = listeners.without(func(p portUse) bool { return p.labeled })
	}
	if slices.ContainsFunc(listeners, func(p portUse) bool { return p.port == "" && !p.aside }) {
		listeners = listeners.without(func(p portUse) bool { return p.aside })
	} else if len(listeners) > 0 && listeners[0].port != "" {
		return listeners[0].port
	}
	rivals := all.without(func(p portUse) bool { return slices.Contains(listeners, p) })
	named := u.without(func(p portUse) bool { return p.listens || p.belongsElsewhere(listeners, rivals) }).
		prefer(func(p portUse) bool { return p.served || listeners.read(p) }).
		likeliest().
		prefer(func(p portUse) bool { return !strings.Contains(p.text, `"localhost:`) })
	for _, p := range u { // beside a listener with a variable, .listen(NUMBER) is usually a secondary server
		if slices.Contains(named, p) || slices.Contains(listeners, p) && p.port != "" && !strings.Contains(p.text, ".listen(") {
			return p.port
		}
	}
	return ""
}

// belongsElsewhere reports whether a port that is named apart from its listener is not that of the main listeners.
func (p portUse) belongsElsewhere(main, rivals portUses) bool {
	switch {
	case p.purpose == "" || main.share(p):
		return false
	case rivals.share(p) || rivals.read(p):
		return true
	}
	onlyServer := p.served && len(rivals) == 0
	return p.secondary() && !main.read(p) && !onlyServer
}

// rulesOut reports whether the code seems to use a port for something other than the main server.
func (u portUses) rulesOut(port string) bool {
	return slices.ContainsFunc(u, func(p portUse) bool { return p.port == port && p.purpose != "" })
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
