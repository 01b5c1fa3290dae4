package cli

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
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
			if out, errs, code := cli(t, args...); code != exitUsage || out != "" || !strings.Contains(errs, want) {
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
			if _, errs, code := cli(t, append(path, "--"+f.Name+"=30")...); code != exitUsage || !strings.Contains(errs, "30d") {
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
			t.Setenv("STARLING_CACERT", caFile)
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

func TestVersionCommand(t *testing.T) {
	if got, want := mustCLI(t, "version"), mustCLI(t, "--version"); got != want {
		t.Errorf("%q, but --version says %q", got, want)
	}
	var v map[string]string
	if err := json.Unmarshal([]byte(mustCLI(t, "version", "--json")), &v); err != nil || v["version"] != programVersion() || v["arch"] != runtime.GOARCH {
		t.Error(v, err)
	}
}

func TestHintsNameTheSetting(t *testing.T) {
	mute, foreign := testenv.ClosingServer(t), httptest.NewTLSServer(http.NotFoundHandler())
	defer foreign.Close()
	host := strings.TrimPrefix(mute, "http://")
	t.Setenv("STARLING_ADDR", mute)
	for addr, want := range map[string]string{mute: "the server in STARLING_ADDR", mute + "/": "the server in --addr", host: "with http://", foreign.URL: "STARLING_CACERT"} {
		if _, errs, code := cli(t, "status", "--addr", addr); code != exitFailed || !strings.Contains(errs, want) || strings.Count(errs, "\n") != 2 {
			t.Errorf("%s: exit %d: %s", addr, code, errs)
		}
	}
	// Whatever listens at the usual address of this computer is not ours to ask.
	a := apiFlags{cfg: client.Config{HTTP: &http.Client{Transport: &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", host) },
	}}}}
	c, err := client.New(a.cfg)
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.Apps(t.Context())
	if text := told(view.Style{}, a.explain(t.Context(), err)); !strings.Contains(text, "hint: STARLING_ADDR is not set") {
		t.Error(text)
	}
}

// Ctrl-C waits a little for an answer that is on its way, and else says that nobody knows.
func TestInterruptedSubmission(t *testing.T) {
	for _, takes := range []time.Duration{submitGrace / 2, time.Hour} {
		bubble.Test(t, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			cmd := deployCommand()
			cmd.SetContext(ctx)
			d, err := submitWithRetry(cmd, &apiFlags{}, func(ctx context.Context) (*starling.Deployment, error) {
				interrupt()
				return &starling.Deployment{}, retry.Sleep(ctx, takes)
			})
			if takes < submitGrace && (d == nil || err != nil) ||
				takes > submitGrace && (exitCode(err) != exitInterrupted || !strings.Contains(told(view.Style{}, err), "may have been submitted")) {
				t.Errorf("an answer after %s: %v", takes, err)
			}
		})
	}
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
