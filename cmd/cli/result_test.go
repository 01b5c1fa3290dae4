package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// serveResult answers status requests with list, and all others with d.
func serveResult(t *testing.T, d *starling.Deployment, list *starling.AppStatusList) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body any = d
		if r.URL.Path == "/v1/status/apps" {
			body = list
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(body); err != nil {
			t.Log(err)
		}
	}))
	t.Cleanup(srv.Close)
	t.Setenv("STARLING_ADDR", srv.URL)
}

func TestResultsClaimOnlyWhatMachinesConfirmed(t *testing.T) {
	const ok = starling.PhaseSucceeded
	one := starling.Counts{Healthy: 1}
	for _, c := range []struct {
		d    starling.Deployment
		want string
		code int
	}{
		{starling.Deployment{Phase: ok, RollbackOf: "d-0"}, "no machine confirmed", exitFailed},
		{starling.Deployment{Phase: ok, RollbackOf: "d-0", Machines: one}, "roll back when they return: eu", 0},
		{starling.Deployment{Phase: ok, Order: starling.OrderStop}, "which stop the app", exitFailed},
		{starling.Deployment{Phase: ok, Order: starling.OrderRestart}, "which restart the app", exitFailed},
		{starling.Deployment{Phase: ok, Machines: one}, "which switch to this release", 0},
		{starling.Deployment{Phase: ok, Spec: starling.App{Deploy: starling.DeploySpec{Targets: "region == us"}}}, "which stop the app", 0},
		{starling.Deployment{Phase: starling.PhaseCancelled, RevertedTo: starling.DigestOf(nil), Timings: starling.Timings{RolloutMS: 1}}, "the goal was set back", exitCancelled},
	} {
		c.d.ID, c.d.App, c.d.UnreachableRegions = "d-1", "web", []string{"eu"}
		serveResult(t, &c.d, &starling.AppStatusList{})
		if out, errs, code := cli(t, "rollback", "web"); code != c.code || !strings.Contains(out, c.want) || strings.Contains(out+errs, "reverted") {
			t.Errorf("want %q and exit %d, got exit %d:\n%s%s", c.want, c.code, code, out, errs)
		}
	}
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
		{starling.AppStatusList{Apps: good}, "typo", exitFailed},
		{starling.AppStatusList{Apps: bad}, "--json", exitFailed},
		{starling.AppStatusList{Apps: good, Deleted: bad}, "", exitFailed},
		{starling.AppStatusList{Apps: good, Unheard: []string{"eu"}}, "", exitFailed},
		{starling.AppStatusList{Apps: good, Deleted: bad, Unheard: []string{"eu"}}, "web", 0},
		{starling.AppStatusList{Apps: []starling.AppStatus{{Name: "web"}}}, "", exitFailed},
	} {
		serveResult(t, nil, &c.list)
		if out, errs, code := cli(t, strings.Fields("status --check "+c.args)...); code != c.code {
			t.Errorf("%+v: exit %d:\n%s%s", c, code, out, errs)
		}
	}
}
