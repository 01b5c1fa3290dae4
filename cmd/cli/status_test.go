package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestStatusSummaryFitsAScreen(t *testing.T) {
	serveBusyDay(t, 60)
	out := mustCLI(t, "status", "--full=false")
	t.Log("\n" + out)
	rows := 0
	for line := range strings.Lines(out) {
		rows += 1 + (utf8.RuneCountInString(line)-2)/80 // without its end
	}
	if rows >= 24 {
		t.Errorf("%d rows", rows)
	}
	wantParts(t, out, "60 active deployments: 60 replicating", "d-59 ", "more deployments", "have not reported: r9", "Unhealthy: 40 apps", "Broken nodes: 9",
		"the disk is full: r0/m2", "300 apps (app-0, app-1 and 298 more) in r9: the region does not answer", "not caught up yet",
		"Warnings: 9 machine_absent\n", "`starling node remove m3`", "starling status --full")
}

func TestListsAreCompleteOrSayThatTheyContinue(t *testing.T) {
	serveBusyDay(t, 1060)
	for _, args := range [][]string{{"status"}, {"status", "--all"}, {"status", "--json"}} {
		if n := strings.Count(mustCLI(t, args...), "replicating"); n != 1060 {
			t.Errorf("%v lists %d active deployments", args, n)
		}
	}
	for line, want := range map[string]string{
		"status --all": "newest 50", "history web": "history web --before d-19", "history web --before d-1039": "", "audit list": "newest 50",
	} {
		if _, errs, code := cli(t, strings.Fields(line)...); code != 0 || !strings.Contains(errs, want) || want == "" && errs != "" {
			t.Errorf("%s: exit %d: %q", line, code, errs)
		}
	}
}

func TestPipedStatusHasOneLineForAHeldDeployment(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/deployments" {
			http.NotFound(w, r)
			return
		}
		_ = json.NewEncoder(w).Encode([]starling.Deployment{{ID: "d-1", App: "shop", Phase: starling.PhaseAwaitingApproval}})
	}))
	defer srv.Close()
	out, errs, _ := cli(t, "status", "--app", "shop", "--addr", srv.URL)
	if _, rows, _ := strings.Cut(out, "\n"); strings.Count(rows, "\n") != 1 || !strings.HasPrefix(rows, "d-1 ") {
		t.Errorf("standard output is not just the table:\n%s", out)
	}
	wantParts(t, errs, "starling approve d-1")
}

func TestStatusCheckExitCodes(t *testing.T) {
	good := []starling.AppStatus{{Name: "web", Census: &starling.AppCensus{Converged: true}}}
	bad := []starling.AppStatus{{Name: "old", Census: &starling.AppCensus{}}}
	for _, c := range []struct {
		list starling.AppStatusList
		args string
		code int
	}{
		{starling.AppStatusList{Apps: good}, "", 0},
		{starling.AppStatusList{Apps: good}, "typo", exit.Failed},
		{starling.AppStatusList{Apps: bad}, "--json", exit.Failed},
		{starling.AppStatusList{Apps: good, Deleted: bad}, "", exit.Failed},
		{starling.AppStatusList{Apps: good, Unheard: []string{"eu"}}, "", exit.Failed},
		{starling.AppStatusList{Apps: good, Deleted: bad, Unheard: []string{"eu"}}, "web", 0},
		{starling.AppStatusList{Apps: []starling.AppStatus{{Name: "web"}}}, "", exit.Failed},
	} {
		serveResult(t, nil, &c.list)
		if out, errs, code := cli(t, strings.Fields("status --check "+c.args)...); code != c.code {
			t.Errorf("%+v: exit %d:\n%s%s", c, code, out, errs)
		}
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

func TestMessageOfAFailedMigrationReportsNoOutage(t *testing.T) {
	serveEndpoints(t, &starling.Deployment{
		ID: "d-1", Phase: starling.PhaseFailed, Machines: starling.Counts{Target: 3},
		Fence: &starling.Fence{Index: 324, Lease: 314}, RevertedTo: starling.DigestOf(nil),
		Hooks: []starling.HookRun{{Scope: starling.HookDeployment, State: starling.HookFailed}},
	}, 0)
	shown, piped := outputOf(t, "status", "d-1")
	wantParts(t, shown, "machines: none switched", "starling logs d-1")
	wantOnlyPiped(t, shown, piped, "log index", "lease 314", "0 of 3 healthy", "previous release: ")
}

func TestMessageOfAQueuedDeploymentCountsNoMachines(t *testing.T) {
	serveEndpoints(t, &starling.Deployment{ID: "d-1", Phase: starling.PhaseQueued}, 0)
	shown, piped := outputOf(t, "status", "d-1")
	wantParts(t, shown, "d-1 is queued")
	wantOnlyPiped(t, shown, piped, "queued in", "0 of 0")
}

func TestMessageOfLowTrafficAllowsForFailedRequests(t *testing.T) {
	d := &starling.Deployment{ID: "d-1", Phase: starling.PhaseSucceeded}
	d.Spec.Deploy.Strategy = starling.Strategy{Waves: []string{"100%"}, Traffic: &starling.TrafficAnalysis{}}
	d.Verdicts = []starling.MetricVerdict{{Metric: starling.TrafficMetric, State: starling.VerdictSkipped, Reason: "too little traffic: 17 of 619 requests failed"}}
	serveEndpoints(t, d, 0)
	shown, piped := outputOf(t, "status", "d-1")
	wantParts(t, shown, "more if some fail", "traffic.patience")
	if strings.Contains(piped, "traffic.patience") {
		t.Errorf("a pipe has the hint:\n%s", piped)
	}
}

// serveUnhealthyApp serves the app shop, which was deployed with version 1 of its password.
func serveUnhealthyApp(t *testing.T, passwordVersion uint64) {
	var release starling.Deployment
	release.Spec.Deploy.SecretVersions = map[string]uint64{"PASSWORD": 1}
	bodies := map[string]any{
		"/v1/status/apps":       starling.AppStatusList{Apps: []starling.AppStatus{{Name: "shop", Release: &starling.DeploymentBrief{ID: "d-1"}}}},
		"/v1/ailments":          []starling.Ailment{{App: "shop", Rollback: "starling rollback shop --to 1"}},
		"/v1/deployments/d-1":   release,
		"/v1/apps/shop/secrets": []map[string]any{{"name": "PASSWORD", "version": passwordVersion}},
	}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := json.NewEncoder(w).Encode(bodies[r.URL.Path]); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(srv.Close)
	t.Setenv("STARLING_ADDR", srv.URL)
}

func TestSummaryAdvisesNoRollbackToAnOutdatedSecret(t *testing.T) {
	serveUnhealthyApp(t, 1)
	wantParts(t, mustCLI(t, "status", "--full=false"), "starling rollback shop --to 1")

	serveUnhealthyApp(t, 2)
	out := mustCLI(t, "status", "--full=false")
	wantParts(t, out, "PASSWORD", "--current")
	if strings.Contains(out, "starling rollback") {
		t.Errorf("a rollback would restore the same password:\n%s", out)
	}
}

func TestHostsNeedNoDeployment(t *testing.T) {
	applied := starling.DeploySpec{Hosts: []string{"shop.example"}, Sticky: true}
	if changes := starling.PendingSettings(starling.DeploySpec{}, applied); len(changes) > 0 {
		t.Error(changes)
	}
}
