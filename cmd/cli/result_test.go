package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestResultsClaimOnlyWhatMachinesConfirmed(t *testing.T) {
	const ok = starling.PhaseSucceeded
	one := starling.Counts{Healthy: 1}
	for _, c := range []struct {
		d    starling.Deployment
		want string
		code int
	}{
		{starling.Deployment{Phase: ok, RollbackOf: "d-0"}, "no machine confirmed", exit.Failed},
		{starling.Deployment{Phase: ok, RollbackOf: "d-0", Machines: one}, "roll back when they return: eu", 0},
		{starling.Deployment{Phase: ok, Order: starling.OrderStop}, "which stop the app", exit.Failed},
		{starling.Deployment{Phase: ok, Order: starling.OrderRestart}, "which restart the app", exit.Failed},
		{starling.Deployment{Phase: ok, Machines: one}, "which switch to this release", 0},
		{starling.Deployment{Phase: ok, Spec: starling.App{Deploy: starling.DeploySpec{Targets: "region == us"}}}, "which stop the app", 0},
		{starling.Deployment{Phase: starling.PhaseCancelled, RevertedTo: starling.DigestOf(nil), Timings: starling.Timings{RolloutMS: 1}}, "the goal was set back", exit.Cancelled},
	} {
		c.d.ID, c.d.App, c.d.UnreachableRegions = "d-1", "web", []string{"eu"}
		serveResult(t, &c.d, &starling.AppStatusList{})
		if out, errs, code := cli(t, "rollback", "web"); code != c.code || !strings.Contains(out, c.want) || strings.Contains(out+errs, "reverted") {
			t.Errorf("want %q and exit %d, got exit %d:\n%s%s", c.want, c.code, code, out, errs)
		}
	}
}

func TestOutputEndsWithAddresses(t *testing.T) {
	web := &starling.Health{HTTP: "http://127.0.0.1:$PORT/up"}
	for _, c := range []struct {
		spec     starling.DeploySpec
		machines int
		want     string
	}{
		{starling.DeploySpec{Health: web}, 1, "web answers at:\n  http://[2001:db8::1]:80  m0\n"},
		{starling.DeploySpec{Health: web, ListenAddress: "127.0.0.1"}, 1, "  http://127.0.0.1:80  m0 (only from that machine)\n"},
		{starling.DeploySpec{}, 1, "If web listens on $PORT, it answers at:\n  [2001:db8::1]:80  m0\n"},
		{starling.DeploySpec{Health: web}, 50, "m4\n  and 45 more: starling app endpoints web\n"},
		{starling.DeploySpec{Health: web}, 5000, "To see where web answers: starling app endpoints web\n"},
	} {
		c.spec.Run = []string{"./web"}
		serveEndpoints(t, &starling.Deployment{
			ID: "d-1", App: "web", Phase: starling.PhaseSucceeded, Spec: starling.App{Deploy: c.spec},
			Machines: starling.Counts{Target: c.machines, Healthy: c.machines},
		}, c.machines)
		if out, errs, code := cli(t, "rollback", "web"); code != 0 || !strings.HasSuffix(errs, c.want) || strings.Contains(out, "answers") {
			t.Errorf("want %q, got exit %d:\n%s%s", c.want, code, out, errs)
		}
	}
}

func TestOutputIsShortOnlyOnATerminal(t *testing.T) {
	serveEndpoints(t, &starling.Deployment{ID: "d-1", Phase: starling.PhaseCancelled, Fence: &starling.Fence{Index: 7}}, 0)
	onTerminal := func(args ...string) string {
		person, program := testenv.Terminal(t)
		Run(t.Context(), args, os.Getenv, Stdio{strings.NewReader(""), program, io.Discard})
		program.Close()
		shown, _ := io.ReadAll(person) // a terminal ends with EIO
		return string(shown)
	}
	for _, command := range []string{"rollback", "cancel"} {
		piped, _, _ := cli(t, command, "web")
		if verbose := onTerminal(command, "web", "--verbose"); !strings.Contains(verbose, "log index 7") || !strings.Contains(piped, "log index 7") {
			t.Errorf("%s: verbose %q, piped %q", command, verbose, piped)
		}
		if short := onTerminal(command, "web"); !strings.Contains(short, "cancelled") || strings.Contains(short, "log index") || strings.Contains(short, "bytes") {
			t.Errorf("%s: %q", command, short)
		}
	}
}

func TestOutputEndsWithTheSummaryWhenMerged(t *testing.T) {
	d := starling.Deployment{ID: "d-1", App: "web", Phase: starling.PhaseSucceeded, Machines: starling.Counts{Target: 1, Healthy: 1}}
	d.Spec.Deploy.Run = []string{"./web"}
	serveEndpoints(t, &d, 1)
	f, err := os.Create(filepath.Join(t.TempDir(), "output"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	code := Run(t.Context(), []string{"rollback", "web"}, os.Getenv, Stdio{strings.NewReader(""), f, f})
	merged, err := os.ReadFile(f.Name())
	if summary := mustCLI(t, "rollback", "web"); err != nil || code != 0 || !strings.HasSuffix(string(merged), "m0\n"+summary) {
		t.Errorf("exit %d, %v:\n%s", code, err, merged)
	}
}

func TestRollbackExitCodes(t *testing.T) {
	const ok = starling.PhaseSucceeded
	for name, c := range map[string]struct {
		d    starling.Deployment
		exit int
	}{
		"one machine is healthy":  {starling.Deployment{Phase: ok, Machines: starling.Counts{Target: 1, Healthy: 1, Broken: 2}}, 0},
		"all machines are broken": {starling.Deployment{Phase: ok, Machines: starling.Counts{Broken: 2}}, 1},
		"a region is held":        {starling.Deployment{Phase: ok, Machines: starling.Counts{Target: 1, Healthy: 1}, HeldRegions: []string{"eu"}}, 1},
		"failed":                  {starling.Deployment{Phase: starling.PhaseFailed}, 1},
		"cancelled":               {starling.Deployment{Phase: starling.PhaseCancelled, HeldRegions: []string{"eu"}}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			c.d.ID, c.d.App, c.d.RollbackOf = "d-2", "shop", "d-1"
			answer := func(w http.ResponseWriter, _ *http.Request) {
				if err := json.NewEncoder(w).Encode(c.d); err != nil {
					t.Error(err)
				}
			}
			mux := http.NewServeMux()
			mux.HandleFunc("POST /v1/apps/shop/rollback", answer)
			mux.HandleFunc("GET /v1/deployments/d-2", answer)
			server := httptest.NewServer(mux)
			defer server.Close()
			env := map[string]string{"STARLING_ADDR": server.URL, "STARLING_TOKEN": "test"}
			for flag, want := range map[string]int{"--json=false": c.exit, "--json": c.exit, "--detach": 0} {
				var out strings.Builder
				code := Run(t.Context(), []string{"rollback", "shop", flag}, func(name string) string { return env[name] }, Stdio{strings.NewReader(""), &out, io.Discard})
				if code != want || !strings.Contains(out.String(), "d-2") {
					t.Errorf("%s: exit %d, want %d: %s", flag, code, want, &out)
				}
				if flag == "--json" && !strings.Contains(out.String(), `"kind": "rollback"`) {
					t.Errorf("the JSON lacks the kind: %s", &out)
				}
			}
		})
	}
}

func TestResultNamesMachinesLeftBehind(t *testing.T) {
	serveResult(t, &starling.Deployment{ID: "d-1", App: "web", Phase: starling.PhaseSucceeded, Machines: starling.Counts{
		Healthy: 9, Broken: 2, BrokenSamples: []starling.BrokenNode{{Node: "m1", Region: "eu", Fault: starling.FaultDiskFull}},
	}}, &starling.AppStatusList{})
	wantParts(t, mustCLI(t, "rollback", "web"), "2 broken and left behind (eu/m1: the disk is full; and 1 more)")
}
