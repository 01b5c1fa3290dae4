package compat

import (
	"cmp"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/config/units"
	"github.com/starlingdeploy/starling/packaging/released"
)

var (
	subcommandRE = regexp.MustCompile(`(?m)^  ([a-z][a-z0-9-]*) +[A-Z]`)
	flagRE       = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[\w-]+)( \S+)?.*?(?:\(default ([^()]*)\))?$`)
)

// addCommand adds a command and those below it. Defaults that depend on the host are fixed by the environment.
func (f facts) addCommand(t *testing.T, command string) {
	t.Helper()
	words := strings.Fields(command + " --help")
	words[0] = filepath.Join(*binDir, words[0])
	help := released.Run(t, ".", "env", append([]string{"-i", "GOMAXPROCS=2"}, words...)...)
	for _, sub := range f.addHelp(command, strings.ReplaceAll(help, *binDir, "BIN")) {
		f.addCommand(t, command+" "+sub)
	}
}

// addHelp adds the flags in a command's help, and returns its subcommands.
func (f facts) addHelp(command, help string) (subcommands []string) {
	f.addf("cli %s", command)
	_, help, _ = strings.Cut(help, "Usage:\n")
	for _, m := range flagRE.FindAllStringSubmatch(help, -1) {
		short, name, kind, value := m[1], m[2], "switch", strings.Trim(m[4], `"`)
		if name == "--help" {
			continue
		}
		if m[3] != "" {
			kind = "value"
		}
		if d, err := units.ParseDuration(value); err == nil { // 1d is 24h0m0s
			value = d.String()
		}
		f.addf("cli %s %s %s, default %s", command, name, kind, cmp.Or(value, "none"))
		if short != "" {
			f.addf("cli %s %s is %s", command, short, name)
		}
	}
	for _, m := range subcommandRE.FindAllStringSubmatch(help, -1) {
		if m[1] != "help" && !strings.HasPrefix(m[1], "starling") {
			subcommands = append(subcommands, m[1])
		}
	}
	return subcommands
}

func TestFlagFacts(t *testing.T) {
	const help = "Usage:\n  -f, --follow   wait\n      --ttl duration   lifetime (default 24h0m0s)\n"
	checkEdits(t, help, func(f facts, text string) { f.addHelp("starling", text) }, []edit{
		{"wait", "block\n      --new   more", false}, {"24h0m0s", "1d", false},
		{"24h0m0s", "2d", true}, {"wait", "wait (default true)", true}, {"-f,", "   ", true}, {"--ttl", "--for", true}, {"--follow", "--follow int", true},
	})
}
