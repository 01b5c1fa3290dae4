package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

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
				exit := Run(t.Context(), []string{"rollback", "shop", flag}, func(name string) string { return env[name] }, Stdio{strings.NewReader(""), &out, io.Discard})
				if exit != want || !strings.Contains(out.String(), "d-2") {
					t.Errorf("%s: exit %d, want %d: %s", flag, exit, want, &out)
				}
				if flag == "--json" && !strings.Contains(out.String(), `"kind": "rollback"`) {
					t.Errorf("the JSON lacks the kind: %s", &out)
				}
			}
		})
	}
}
