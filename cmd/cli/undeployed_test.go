package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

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
