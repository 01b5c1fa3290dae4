package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestRollbackFlagsWithAnOlderServer(t *testing.T) {
	var submitted atomic.Int32
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/apps/shop/rollback", func(w http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err != nil || strings.Contains(string(body), "at_once") {
			http.Error(w, `{"field":"at_once"}`, http.StatusBadRequest)
			return
		}
		submitted.Add(1)
		_, _ = io.WriteString(w, `{"id":"d-1"}`)
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	env := map[string]string{"STARLING_ADDR": server.URL, "STARLING_TOKEN": "test"}
	for flag, want := range map[string]struct{ exit, submitted int }{"--dry-run": {exitFailed, 0}, "--at-once": {0, 1}} {
		var out strings.Builder
		exit := Run(t.Context(), []string{"rollback", "shop", "--detach", flag}, func(name string) string { return env[name] }, Stdio{strings.NewReader(""), &out, &out})
		if n := int(submitted.Swap(0)); exit != want.exit || n != want.submitted || !strings.Contains(out.String(), "too old") {
			t.Errorf("%s: exit %d, %d rollbacks: %s", flag, exit, n, &out)
		}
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
				exit := Run(t.Context(), []string{"rollback", "shop", flag}, func(name string) string { return env[name] }, Stdio{strings.NewReader(""), &out, io.Discard})
				if exit != want || !strings.Contains(out.String(), "d-2") {
					t.Errorf("%s: exit %d, want %d: %s", flag, exit, want, &out)
				}
			}
		})
	}
}
