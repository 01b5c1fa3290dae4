package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// serveEndpoints answers with n healthy endpoints, and with d for submissions, actions and its record.
func serveEndpoints(t *testing.T, d *starling.Deployment, n int) {
	list := []starling.Endpoint{{Address: "192.0.2.99", Port: 80, Health: starling.EndpointAiling}}
	for i := range n {
		list = append(list, starling.Endpoint{Machine: fmt.Sprint("m", i), Address: fmt.Sprint("2001:db8::", i+1), Port: 80, Health: starling.EndpointHealthy})
	}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body any = d
		switch {
		case strings.HasSuffix(r.URL.Path, "/endpoints"):
			body = list
		case r.Method == http.MethodGet && r.URL.Path != "/v1/deployments/"+d.ID:
			http.NotFound(w, r)
			return
		}
		w.Header().Set("X-Starling-Index", "1")
		if err := json.NewEncoder(w).Encode(body); err != nil {
			t.Log(err)
		}
	}))
	t.Cleanup(srv.Close)
	t.Setenv("STARLING_ADDR", srv.URL)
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

func TestOutputWarnsOfUncommittedChanges(t *testing.T) {
	serveEndpoints(t, &starling.Deployment{ID: "d-1"}, 0)
	t.Chdir(t.TempDir())
	const commit = "git add . && git -c user.name=a -c user.email=a@example.com -c commit.gpgSign=false commit -qm x"
	for _, c := range []struct{ script, flag, want string }{
		{"git init -q && echo 1 >page && " + commit, "", ""},
		{`echo 'app "other" {}' >starling.hcl`, "", ""},
		{"echo 2 >page", "", "(page)"},
		{"touch 'z z'", "", "(page and 1 more)"},
		{"true", "--ref=v1", ""},
		{commit, "", ""},
	} {
		if out, err := exec.CommandContext(t.Context(), "sh", "-c", c.script).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		_, errs, code := cli(t, strings.Fields("deploy web --detach "+c.flag)...)
		if code != 0 || strings.Contains(errs, "uncommitted") != (c.want != "") || !strings.Contains(errs, c.want) {
			t.Errorf("after %q: exit %d: %q", c.script, code, errs)
		}
	}
}

func TestOutputOfHelpGroupsEveryCommand(t *testing.T) {
	if help := mustCLI(t, "--help"); strings.Contains(help, "Available Commands") || strings.Contains(help, "Additional Commands") {
		t.Errorf("add the ungrouped commands to groupCommands:\n%s", help)
	}
}

func TestOutputNamesTheSchemeOfATLSServer(t *testing.T) {
	srv := httptest.NewTLSServer(http.NotFoundHandler())
	defer srv.Close()
	t.Setenv("STARLING_ADDR", strings.Replace(srv.URL, "https", "http", 1))
	if _, errs, _ := cli(t, "status"); !strings.Contains(errs, "to "+srv.URL) || !strings.Contains(errs, "STARLING_CACERT") {
		t.Error(errs)
	}
}

func TestOutputOfStatusAfterAnUnrevertedFailure(t *testing.T) {
	list := starling.AppStatusList{Apps: []starling.AppStatus{{
		Name: "web", Release: &starling.DeploymentBrief{ID: "d-1"}, Failed: &starling.DeploymentBrief{ID: "d-2"},
		Census: &starling.AppCensus{Deployment: "d-2", Total: 2, Wanted: 2},
	}}}
	mux := http.NewServeMux()
	mux.HandleFunc("/v1/status/apps", func(w http.ResponseWriter, _ *http.Request) {
		if err := json.NewEncoder(w).Encode(list); err != nil {
			t.Log(err)
		}
	})
	srv := httptest.NewServer(mux)
	defer srv.Close()
	if out, _, _ := cli(t, "status", "web", "--addr", srv.URL); strings.Contains(out, "running: d-1") || !strings.Contains(out, "d-2 failed and was not reverted: 2 of 2 machines run it") {
		t.Error(out)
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

func TestInitNamesTheEditsThatItOverwrites(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("index.html", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if out := mustCLI(t, "init") + mustCLI(t, "init", "--force"); strings.Contains(out, "earlier file") {
		t.Error(out)
	}
	if err := exec.CommandContext(t.Context(), "sed", "-i", "s/# targets/targets/", appFileName).Run(); err != nil {
		t.Fatal(err)
	}
	if out := mustCLI(t, "init", "--force"); !strings.Contains(out, "other values for deploy.targets.") {
		t.Error(out)
	}
}
