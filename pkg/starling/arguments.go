package starling

import (
	"slices"
	"strings"
)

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

// ArgumentWarnings describes the arguments of a stored spec that releases read differently. It does not quote them,
// because they may be passwords. $PORT and $STARLING_BIN, which `starling init` writes, get no warning.
func (d *DeploySpec) ArgumentWarnings() []string {
	const where, advice = "in run, a hook or a health check", `; a script in ["sh", "-c", "…"] means the same in every release`
	var out []string
	args := d.ExpandableArguments()
	if d.ambiguousEscapes() {
		out = append(out, "$$ "+where+" was stored by an earlier release: it stays $$, except on machines that already passed it as one $"+advice)
	} else if slices.ContainsFunc(args, hasDollarEscape) {
		out = append(out, "$$ "+where+" becomes one $, but the first release (0.1.0) kept both: write $$$$ for two"+advice)
	}
	if d.Surrounded() {
		return out
	}
	for _, arg := range args {
		if _, name := Expand(arg, func(name string) (string, bool) { return "", name == "PORT" || name == "STARLING_BIN" }); name != "" {
			return append(out, "$NAME "+where+" is replaced if the variable is set, but the first release (0.1.0) passed it literally"+advice)
		}
	}
	return out
}
