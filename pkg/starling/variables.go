package starling

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

// EnvFor sets environment variables on the machines that a selector matches.
type EnvFor struct {
	Targets string            `json:"targets"`
	Env     map[string]string `json:"env"`
}

// Bounds of an app's variables and ports.
const (
	MaxEnvBytes  = 128 << 10 // of all names and values for one machine, before they are expanded
	MaxEnvFor    = 100       // blocks
	MaxPorts     = 16
	MaxDrain     = 10 * time.Minute
	DefaultDrain = 10 * time.Second

	maxExpansionBytes = 1 << 20 // of one text
	ownPrefix         = "STARLING_"
)

var envNameRE = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// portNameRE matches a port name, which becomes the variable $PORT_NAME.
var portNameRE = lazyregexp.New(`^[a-z][a-z0-9_]{0,31}$`)

// Surrounded reports whether the spec sets variables, secrets, ports or processes. If so, expanding an unset variable
// is an error. Otherwise the reference stays literal, for compatibility with the first release.
func (d *DeploySpec) Surrounded() bool {
	return len(d.Env) > 0 || len(d.EnvFor) > 0 || len(d.Secrets) > 0 || len(d.SecretFiles) > 0 || d.Port != 0 || len(d.Ports) > 0 || len(d.Processes) > 0
}

// FixedPorts returns the ports that the app asks for by number, sorted.
func (d *DeploySpec) FixedPorts() []int {
	var out []int
	for _, p := range d.Parts() {
		for _, port := range append(slices.Collect(maps.Values(p.Deploy.Ports)), p.Deploy.Port) {
			if port != 0 {
				out = append(out, port)
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// DrainOrDefault returns how long a release may drain its connections after the next one has taken over.
func (d *DeploySpec) DrainOrDefault() time.Duration {
	if d.Drain == 0 {
		return DefaultDrain
	}
	return d.Drain.D()
}

// validateSurroundings checks variables, secrets, ports and the drain time.
func (d *DeploySpec) validateSurroundings() error {
	if err := validateEnv("deploy.env", d.Env); err != nil {
		return err
	}
	if err := d.validateSecrets(); err != nil {
		return err
	}
	if len(d.EnvFor) > MaxEnvFor {
		return Invalidf("deploy.env_for", "%d blocks exceed the limit of %d", len(d.EnvFor), MaxEnvFor)
	}
	for i, e := range d.EnvFor {
		field := fmt.Sprintf("deploy.env_for.%d", i)
		if _, err := ParseSelector(e.Targets); err != nil {
			return Invalidf(field+".targets", "%v", err)
		}
		if err := validateEnv(field+".env", e.Env); err != nil {
			return err
		}
	}
	if len(d.Ports) > MaxPorts {
		return Invalidf("deploy.ports", "%d ports exceed the limit of %d", len(d.Ports), MaxPorts)
	}
	taken := map[int]string{}
	for _, name := range slices.Sorted(maps.Keys(d.Ports)) {
		port := d.Ports[name]
		switch {
		case !portNameRE().MatchString(name):
			return Invalidf("deploy.ports", "%.40q: a port name must consist of lower-case letters, digits and _, starting with a letter", name)
		case port < 0 || port > 65535:
			return Invalidf("deploy.ports."+name, "%d is not between 0 and 65535", port)
		case port > 0 && taken[port] != "":
			return Invalidf("deploy.ports."+name, "port %d is already used by %s", port, taken[port])
		}
		taken[port] = name
	}
	switch {
	case d.Port < 0 || d.Port > 65535:
		return Invalidf("deploy.port", "%d is not between 0 and 65535", d.Port)
	case d.Port > 0 && taken[d.Port] != "":
		return Invalidf("deploy.port", "port %d is already used by %s", d.Port, taken[d.Port])
	case d.Drain < 0 || d.Drain > Duration(MaxDrain):
		return Invalidf("deploy.drain", "%s is not between 0 and %s", d.Drain, MaxDrain)
	}
	return nil
}

func validateEnv(field string, env map[string]string) error {
	size := 0
	for _, name := range slices.Sorted(maps.Keys(env)) {
		size += len(name) + len(env[name])
		switch {
		case !envNameRE.MatchString(name):
			return Invalidf(field, "%.80q: a variable name must consist of letters, digits and _, and must not start with a digit", name)
		case strings.HasPrefix(name, ownPrefix):
			return Invalidf(field+"."+name, "names that begin with %s are reserved", ownPrefix)
		case strings.ContainsRune(env[name], 0):
			return Invalidf(field+"."+name, "must not contain a NUL byte")
		}
	}
	if size > MaxEnvBytes {
		return Invalidf(field, "%d bytes exceed the limit of %d", size, MaxEnvBytes)
	}
	return nil
}

// Variables returns a release's environment on a machine: base, overridden by the app file's variables, whose values
// may refer to others as $NAME. If expansion fails, it returns the error together with the variables; references that
// cannot be resolved stay literal.
func (d *DeploySpec) Variables(node *Node, base map[string]string) (map[string]string, error) {
	own := maps.Clone(d.Env)
	for _, e := range d.EnvFor {
		sel, err := StoredSelector(e.Targets)
		if err != nil {
			return nil, err
		}
		if sel.Matches(node) {
			if own == nil {
				own = map[string]string{}
			}
			maps.Copy(own, e.Env)
		}
	}
	v := resolver{own: own, base: base, done: maps.Clone(base)}
	if v.done == nil {
		v.done = map[string]string{}
	}
	var first error
	for _, name := range slices.Sorted(maps.Keys(own)) {
		if _, _, err := v.value(name, nil); err != nil && first == nil {
			first = err
		}
	}
	return v.done, first
}

type resolver struct {
	own, base, done map[string]string
	resolved        map[string]bool
}

// value returns a variable's expanded value. within is the stack of variables being expanded, to detect cycles.
func (v *resolver) value(name string, within []string) (string, bool, error) {
	text, isOwn := v.own[name]
	if !isOwn || v.resolved[name] {
		s, ok := v.done[name]
		return s, ok, nil
	}
	if n := len(within); n > 0 && within[n-1] == name { // as in PATH = "/opt/bin:$PATH"
		s, ok := v.base[name]
		return s, ok, nil
	}
	if slices.Contains(within, name) {
		return "", false, Invalidf("deploy.env."+name, "refers to itself through %s", strings.Join(within, ", "))
	}
	var failed error
	out, missing := Expand(text, func(other string) (string, bool) {
		s, ok, err := v.value(other, append(within, name))
		if err != nil && failed == nil {
			failed = err
		}
		return s, ok
	})
	if v.resolved == nil {
		v.resolved = map[string]bool{}
	}
	v.done[name], v.resolved[name] = out, true
	if failed == nil && missing != "" {
		failed = Invalidf("deploy.env."+name, "$%s is not set; use $$ for a literal dollar sign", missing)
	}
	return out, true, failed
}

// Expand replaces $NAME and ${NAME} with their values, and $$ with $. Invalid and unset names stay literal; missing is
// the first unset one.
func Expand(text string, lookup func(name string) (value string, ok bool)) (out, missing string) {
	var b strings.Builder
	for {
		i := strings.IndexByte(text, '$')
		if i < 0 || b.Len() > maxExpansionBytes {
			b.WriteString(text)
			return b.String(), missing
		}
		b.WriteString(text[:i])
		text = text[i:]
		name, size := nameAt(text)
		switch value, ok := lookup(name); {
		case strings.HasPrefix(text, "$$"):
			b.WriteByte('$')
			size = 2
		case name == "":
			b.WriteByte('$')
			size = 1
		case ok:
			b.WriteString(value)
		default:
			b.WriteString(text[:size])
			if missing == "" {
				missing = name
			}
		}
		text = text[size:]
	}
}

// nameAt parses the $NAME or ${NAME} at the start of text. It returns the name, or "" if there is none, and the length
// of the reference.
func nameAt(text string) (name string, size int) {
	rest := text[1:]
	if braced, ok := strings.CutPrefix(rest, "{"); ok {
		name, _, ok = strings.Cut(braced, "}")
		if !ok || !envNameRE.MatchString(name) {
			return "", 0
		}
		return name, len(name) + 3
	}
	n := 0
	for n < len(rest) && (rest[n] == '_' || rest[n] >= '0' && rest[n] <= '9' && n > 0 || rest[n]|0x20 >= 'a' && rest[n]|0x20 <= 'z') {
		n++
	}
	return rest[:n], n + 1
}
