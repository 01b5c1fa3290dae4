package starling

import (
	"cmp"
	"path"
	"slices"
	"strings"
)

// ExpandArgs expands variables in a command's arguments, except in a shell script, which the shell expands itself.
func ExpandArgs(argv []string, lookup func(name string) (value string, ok bool)) (out []string, missing string) {
	script := ShellScript(argv)
	for _, arg := range argv {
		if script == "" || arg != script {
			var not string
			arg, not = Expand(arg, lookup)
			missing = cmp.Or(missing, not)
		}
		out = append(out, arg)
	}
	return out, missing
}

// shells replace variables in the text that follows -c.
var shells = []string{"sh", "ash", "bash", "dash", "ksh", "mksh", "zsh"}

// ShellScript returns the script of a command such as sh -c SCRIPT, or "" for any other command.
func ShellScript(argv []string) string {
	if len(argv) < 3 || !slices.Contains(shells, path.Base(argv[0])) {
		return ""
	}
	for i, arg := range argv[1 : len(argv)-1] {
		if !strings.HasPrefix(arg, "-") {
			return ""
		}
		if !strings.HasPrefix(arg, "--") && strings.HasSuffix(arg, "c") {
			return argv[i+2]
		}
	}
	return ""
}

// The first release passed command arguments literally. The second expands $NAME and $$ in them. Neither recorded
// its version in a spec, so a stored spec that uses only the first release's fields can have either meaning.

// ExpandsArguments reports whether the spec is known to be written for expanded arguments.
func (d *DeploySpec) ExpandsArguments() bool {
	return d.DollarEscapes || d.Surrounded() || d.Drain != 0 || d.Alone || d.ListenFDs || d.User != "" || d.Limits != nil || d.Provenance != nil ||
		d.UsesSwitchSettings()
}

// ExpandableArguments lists the arguments of run, hooks and the health check that expansion can change, sorted.
func (d *DeploySpec) ExpandableArguments() []string {
	commands := [][]string{d.Run, d.Hooks.Pre, d.Hooks.Post, d.Hooks.Deregister, d.Hooks.Register}
	if d.Health != nil {
		commands = append(commands, d.Health.Exec)
	}
	for _, h := range []*OnceHooks{d.Hooks.Region, d.Hooks.Deployment} {
		if h != nil {
			commands = append(commands, h.Pre, h.Post)
		}
	}
	var out []string
	for _, argv := range commands {
		expanded, _ := ExpandArgs(argv, func(string) (string, bool) { return "", true })
		for i, arg := range argv {
			if arg != expanded[i] {
				out = append(out, arg)
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func hasDollarEscape(arg string) bool { return strings.Contains(arg, "$$") }

func (d *DeploySpec) ambiguousEscapes() bool {
	return !d.ExpandsArguments() && slices.ContainsFunc(d.ExpandableArguments(), hasDollarEscape)
}

// MarkDollarEscapes sets DollarEscapes in a spec that is being applied. stored is the spec that it replaces, or nil.
// If an earlier release stored that one with $$, applying the file again does not change its meaning.
func (d *DeploySpec) MarkDollarEscapes(stored *DeploySpec) {
	d.DollarEscapes = false
	d.DollarEscapes = d.ambiguousEscapes() && (stored == nil || !stored.ambiguousEscapes())
}

// EscapeLiterals prepares a command of the spec for ExpandArgs, by escaping the arguments that must stay literal.
// wasLiteral records how an earlier agent passed an argument. Without an entry, an argument is literal if it contains
// $$.
func (d *DeploySpec) EscapeLiterals(argv []string, wasLiteral map[string]bool) []string {
	if d.ExpandsArguments() {
		return argv
	}
	out, script := slices.Clone(argv), ShellScript(argv)
	for i, arg := range argv {
		if literal, known := wasLiteral[arg]; arg != script && (literal || !known && hasDollarEscape(arg)) {
			out[i] = strings.ReplaceAll(arg, "$", "$$")
		}
	}
	return out
}

// ArgumentWarnings warns if a stored spec has a $$ that machines may read differently. It does not quote the argument,
// which may be a password.
func (d *DeploySpec) ArgumentWarnings() []string {
	if !d.ambiguousEscapes() {
		return nil
	}
	return []string{`$$ in run, a hook or a health check was stored without its meaning: it stays $$, except on machines that already passed it as one $; ` +
		`a script in ["sh", "-c", "…"] means the same everywhere`}
}
