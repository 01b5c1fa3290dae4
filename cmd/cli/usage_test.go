package cli

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/keyfiles"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/internal/testenv"
)

// eachCommand visits the whole tree, with the words that lead to each command.
func eachCommand(t *testing.T, visit func(c *cobra.Command, path []string)) {
	t.Setenv("STARLING_ADDR", testenv.ClosingServer(t))
	t.Chdir(t.TempDir())
	root := newRoot()
	root.InitDefaultCompletionCmd()
	cmdline.Walk(root, func(c *cobra.Command) { visit(c, slices.Clip(strings.Fields(c.CommandPath())[1:])) })
}

func TestNoWordIsIgnored(t *testing.T) {
	testenv.Integration(t)
	eachCommand(t, func(c *cobra.Command, path []string) {
		refused := func(want string, args ...string) {
			if out, errs, code := cli(t, args...); code != exit.Usage || out != "" || !strings.Contains(errs, want) {
				t.Errorf("%q: exit %d, printed %q and %q", args, code, out, errs)
			}
		}
		refused("--nonsense", append(path, "--nonsense")...)
		if c.HasSubCommands() {
			for _, rest := range []string{"drian", "drian m1 --wait 1m", "drian --help", "-h drian", "-- drian"} {
				refused(`unknown command "drian"`, append(path, strings.Fields(rest)...)...)
			}
			refused(`unknown command "drian"`, slices.Concat([]string{"help"}, path, []string{"drian"})...)
			refused(`unknown command ""`, append(path, "")...) // a variable that is not set
			mustCLI(t, append(path, "--help")...)
			return
		}
		words := strings.Fields(c.Use)
		if !strings.Contains(c.Use, "...") && !strings.Contains(c.Use, "…") {
			refused("", append(path, slices.Repeat([]string{"x"}, len(words))...)...)
		}
		if len(words) > 1 && (words[1][0] != '[' || strings.Contains(words[1], "APP") && c.Name() != "status") {
			refused("", path...)
		}
	})
	if _, errs, _ := cli(t, "node", "drian"); !strings.Contains(errs, "did you mean drain?") {
		t.Error(errs)
	}
}

func TestEveryDurationTakesDays(t *testing.T) {
	eachCommand(t, func(c *cobra.Command, path []string) {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() != "duration" {
				return
			}
			mustCLI(t, append(path, "--"+f.Name+"=30d", "--help")...)
			if _, errs, code := cli(t, append(path, "--"+f.Name+"=30")...); code != exit.Usage || !strings.Contains(errs, "30d") {
				t.Errorf("%s --%s=30: exit %d: %s", path, f.Name, code, errs)
			}
		})
	})
	mustCLI(t, "tls", "ca", "create")
	if out := mustCLI(t, "tls", "ca", "enrol", "--region", "r1", "--ttl", "30d"); !strings.Contains(out, "valid for 720h") {
		t.Error(out)
	}
}

// Each command that reads a FILE reads standard input for -, and says so of what is wrong in it.
func TestEveryFileMayBeStandardInput(t *testing.T) {
	eachCommand(t, func(c *cobra.Command, path []string) {
		if !c.HasParent() {
			mustCLI(t, "tls", "ca", "create")
			t.Setenv("STARLING_CACERT", keyfiles.CA)
		}
		if !strings.Contains(c.Use, "FILE") || strings.HasPrefix(c.Short, "Save ") { // TestFirstTenMinutes has those that write
			return
		}
		if strings.Contains(c.Use, "[APP] FILE") {
			path = append(path, "shop")
		}
		var out strings.Builder
		if code := Run(t.Context(), append(path, "-"), os.Getenv, Stdio{strings.NewReader("what no file may say\n"), &out, &out}); code == 0 || !strings.Contains(out.String(), "<stdin>") {
			t.Errorf("%s -: exit %d: %s", path, code, &out)
		}
	})
}

func TestClientHasNoAgent(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	for _, system := range []string{"darwin", "windows"} {
		list := exec.CommandContext(t.Context(), "go", "list", "-deps", "../starling")
		list.Env = append(os.Environ(), "GOOS="+system)
		out, err := list.Output()
		if found := regexp.MustCompile(`(?m)starling/(agent|artifact|build|process|server|web|world)$|hashicorp/(raft|serf)|quic-go`).Find(out); err != nil || found != nil {
			t.Errorf("the client for %s imports %q: %v", system, found, err)
		}
	}
}

func TestOutputOfHelpGroupsEveryCommand(t *testing.T) {
	if help := mustCLI(t, "--help"); strings.Contains(help, "Available Commands") || strings.Contains(help, "Additional Commands") {
		t.Errorf("add the ungrouped commands to groupCommands:\n%s", help)
	}
}
