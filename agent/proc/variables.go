package proc

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"github.com/agext/levenshtein"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxTypoEdits is the largest edit distance at which a variable name is suggested. Swapped letters count as two edits.
const maxTypoEdits = 2

// Env is the environment of a release's processes.
type Env map[string]string

func (e Env) List() []string {
	out := make([]string, 0, len(e))
	for k, v := range e {
		out = append(out, k+"="+v)
	}
	return out
}

// portRE matches a variable that makes up the whole port of an address.
var portRE = regexp.MustCompile(`:\$\{?([A-Za-z0-9_]+)\}?(?:$|[/?#])`)

// Expand replaces $NAME and ${NAME} in an address, using only e. An unset variable or an empty port is an error, because
// the address would reach another server.
func (e Env) Expand(address string) (string, error) {
	var missing error
	out := os.Expand(address, func(name string) string {
		v, ok := e[name]
		if !ok && missing == nil {
			missing = e.notSet(name)
		}
		return v
	})
	if port := portRE.FindStringSubmatch(address); missing == nil && port != nil && e[port[1]] == "" {
		missing = fmt.Errorf("%s is empty on this machine, so the address has no port", port[1])
	}
	return out, missing
}

// Argv replaces variables in a command's arguments.
func (e Env) Argv(args []string) (out []string, missing string) {
	return starling.ExpandArgs(args, func(name string) (string, bool) { v, ok := e[name]; return v, ok })
}

// notSet says that a variable is missing, and which one was probably meant.
func (e Env) notSet(name string) error {
	nearest, edits := "", min(maxTypoEdits+1, len(name))
	for _, have := range slices.Sorted(maps.Keys(e)) {
		if n := levenshtein.Distance(strings.ToUpper(name), strings.ToUpper(have), nil); n < edits {
			nearest, edits = have, n
		}
	}
	if nearest != "" {
		return fmt.Errorf("%s is not set on this machine; did you mean %s?", name, nearest)
	}
	return fmt.Errorf("%s is not set on this machine: set it under env in its agent file", name)
}

// CheckVariables fails if the health check uses a variable that env lacks. With all, it also checks the run command and
// the hooks. Starling expands addresses itself, but scripts are expanded by a shell, which would silently substitute an
// empty string.
func CheckVariables(d *starling.DeploySpec, env Env, all bool) error {
	for _, c := range []struct {
		what string
		argv []string
	}{{"run", d.Run}, {"pre-hook", d.Hooks.Pre}, {"post-hook", d.Hooks.Post}, {"deregister hook", d.Hooks.Deregister}, {"register hook", d.Hooks.Register}} {
		if _, missing := env.Argv(c.argv); missing != "" && all {
			return fmt.Errorf("%s %q: %w; use $$ for a literal dollar sign", c.what, c.argv, env.notSet(missing))
		}
	}
	if d.Health == nil {
		return nil
	}
	for _, address := range []string{d.Health.HTTP, d.Health.TCP} {
		if _, err := env.Expand(address); err != nil {
			return fmt.Errorf("health check %s: %w", address, err)
		}
	}
	if name := env.lacks(starling.ShellScript(d.Health.Exec)); name != "" {
		return fmt.Errorf("health check %q: %w; if it may be empty, write $${%s:-} in the app's file", d.Health.Exec, env.notSet(name), name)
	}
	return nil
}

// shellVariables are variables that shells set by themselves.
var shellVariables = []string{"_", "EUID", "HOSTNAME", "HOSTTYPE", "IFS", "LINENO", "MACHTYPE", "OLDPWD", "OPTARG", "OPTIND", "OSTYPE",
	"PPID", "PS1", "PS2", "PS4", "PWD", "RANDOM", "REPLY", "SECONDS", "SHELL", "SHLVL", "TERM", "UID"}

var (
	readsOthersRE = regexp.MustCompile(`(?:^|[\s;&|({])(?:\.|source|eval)\s`) // sourced or evaluated code may set any variable
	variableRE    = regexp.MustCompile(`^\$(?:([A-Za-z_]\w*)|\{([A-Za-z_]\w*)\})`)
	testedRE      = regexp.MustCompile(`-[nz]\s+"?$`)
)

// lacks returns an unset variable that a shell script reads, or "". It ignores variables that the script tests, or
// mentions other than by reading them.
func (e Env) lacks(script string) string {
	if readsOthersRE.MatchString(script) {
		return ""
	}
	for _, at := range replacedIn(script) {
		m := variableRE.FindStringSubmatch(script[at:])
		if m == nil {
			continue
		}
		name := m[1] + m[2]
		if _, ok := e[name]; !ok && !slices.Contains(shellVariables, name) && !testedRE.MatchString(script[:at]) && !namedOtherwise(script, name) {
			return name
		}
	}
	return ""
}

// replacedIn returns where a shell's script has a $ that is neither in single quotes, nor escaped, nor in a comment.
func replacedIn(script string) (at []int) {
	quoted := false   // inside double quotes
	var around []bool // stack of quoted, with an entry for each open parenthesis or backtick
	var open []byte
	enter := func(c byte) { around, open, quoted = append(around, quoted), append(open, c), false }
	leave := func() {
		if n := len(around) - 1; n >= 0 {
			quoted, around, open = around[n], around[:n], open[:n]
		}
	}
	for i := 0; i < len(script); i++ {
		switch c := script[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case c == '`' && len(open) > 0 && open[len(open)-1] == '`':
			leave()
		case c == '`':
			enter(c)
		case c == '$':
			at = append(at, i)
			if strings.HasPrefix(script[i:], "$(") {
				enter('(')
				i++
			}
		case quoted:
		case c == '(':
			enter(c)
		case c == ')':
			leave()
		case c == '\'' || c == '#' && (i == 0 || strings.IndexByte(" \t\n;", script[i-1]) >= 0):
			end := strings.IndexByte(script[i+1:], map[byte]byte{'\'': '\'', '#': '\n'}[c])
			if end < 0 {
				return at
			}
			i += end + 1
		}
	}
	return at
}

// namedOtherwise reports whether a script mentions a variable other than by reading it, such as in an assignment.
func namedOtherwise(script, name string) bool {
	return regexp.MustCompile(`(?:^|[^\w${])` + name + `\b|\$\{` + name + `[^\w}]`).MatchString(script)
}

// explain adds a hint about unset or unexpanded variables to a command's error.
func (c *Command) explain(err error) error {
	var exit *exec.ExitError
	if err == nil || errors.As(err, &exit) && !exit.Exited() {
		return err
	}
	env := Env{}
	for _, entry := range c.Env {
		name, value, _ := strings.Cut(entry, "=")
		env[name] = value
	}
	if script := starling.ShellScript(c.Argv); script != "" {
		if name := env.lacks(script); name != "" {
			return fmt.Errorf("%w; %w", err, env.notSet(name))
		}
		return err
	}
	for _, arg := range c.Argv {
		if i := strings.IndexByte(arg, '$'); i >= 0 {
			if m := variableRE.FindStringSubmatch(arg[i:]); m != nil && env[m[1]+m[2]] != "" {
				return fmt.Errorf("%w; %s was passed to it unexpanded: only a shell expands variables", err, m[0])
			}
		}
	}
	return err
}

// AsksForPort reports whether a command refers to $PORT.
func AsksForPort(argv []string) bool {
	return slices.ContainsFunc(argv, func(arg string) bool {
		return slices.ContainsFunc(readRE.FindAllStringSubmatch(arg, -1), func(m []string) bool { return m[1] == "PORT" })
	})
}

var readRE = regexp.MustCompile(`\$\{?([A-Za-z_]\w*)`)

// EnvAppDir is the variable that holds an app's directory. Every process of a release has it, which identifies the
// processes that a killed agent has left behind.
const EnvAppDir = "STARLING_APP_DIR"

// UsualPath is the default PATH if the agent has none.
const UsualPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// ValueOf returns a variable's value in a list of NAME=value entries, or "".
func ValueOf(env []string, name string) string {
	for _, e := range env {
		if value, ok := strings.CutPrefix(e, name+"="); ok {
			return value
		}
	}
	return ""
}
