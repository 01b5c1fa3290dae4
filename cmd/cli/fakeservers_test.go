package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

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

// serveBusyDay serves 300 apps in 10 regions, of which r9 is absent. Only other regions have the node m1.
func serveBusyDay(t *testing.T, deployments int) {
	apps := starling.AppStatusList{Unheard: []string{"r9"}}
	var ailments []starling.Ailment
	for i := range 300 {
		name, problems := fmt.Sprint("app-", i), []starling.CensusProblem{{Region: "r9", Reason: starling.CensusRegionSilent, Text: fmt.Sprintf("r9: %d machines unknown for 3m: the region does not answer", 2+i%3)}}
		if i < 40 {
			problems = append(problems, starling.CensusProblem{
				Region: fmt.Sprint("r", i%9), Reason: starling.CensusBehind, Text: fmt.Sprintf("r%d: 1 machine (m%d) on d-%d (artifact ab): not caught up yet", i%9, i, i),
			})
			ailments = append(ailments, starling.Ailment{App: name, Region: "r1", Samples: []starling.FailureSample{{Reason: fmt.Sprintf("port %d is closed", 8000+i)}}})
		}
		apps.Apps = append(apps.Apps, starling.AppStatus{Name: name, Census: withProblems(&starling.AppCensus{}, problems...)})
	}
	regions, warnings := []starling.RegionStatus{{Name: "r9"}}, []starling.Warning{}
	for i := range 9 {
		name, fault := fmt.Sprint("r", i), []starling.NodeFault{starling.FaultDiskFull, starling.FaultStalled}[i%2]
		regions = append(regions, starling.RegionStatus{Name: name, Local: i == 0, Seen: true, Broken: 1, BrokenSamples: []starling.BrokenNode{{Node: "m2", Region: name, Fault: fault}}})
		warnings = append(warnings, starling.Warning{Kind: starling.WarningNodeBroken, Region: name},
			starling.Warning{Kind: starling.WarningMachineAbsent, Region: name, Text: "machine m3 is absent", Hint: "start its agent and it will catch up; if it is permanently gone: `starling node remove m3`"})
	}
	var ds []starling.Deployment
	for i := range deployments {
		ds = append(ds, starling.Deployment{ID: fmt.Sprint("d-", i), App: fmt.Sprint("app-", i), Phase: starling.PhaseReplicating, CreatedAt: time.Now()})
	}
	bodies := map[string]any{
		"/v1/status/apps": apps, "/v1/regions": regions, "/v1/warnings": warnings, "/v1/ailments": ailments,
		"/v1/status/leader": starling.LeaderStatus{Region: "r0"},
	}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Errorf("unexpected %s %s", r.Method, r.URL)
		}
		body, q := bodies[r.URL.Path], r.URL.Query()
		if limit, err := strconv.Atoi(q.Get("limit")); err == nil {
			rest := ds[1+slices.IndexFunc(ds, func(d starling.Deployment) bool { return d.ID == q.Get("before") }):]
			body = rest[:min(limit, len(rest))]
		} else if r.URL.Path == "/v1/nodes/m1" && !q.Has("region") {
			w.WriteHeader(http.StatusNotFound)
		}
		if err := json.NewEncoder(w).Encode(body); err != nil {
			t.Log(err)
		}
	}))
	t.Cleanup(srv.Close)
	t.Setenv("STARLING_ADDR", srv.URL)
}
