package agent

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const helloQuery = "machine=m1&app=hello&tail=100&"

func withLineage(id string, deleted uint64) func(*starling.Goal) {
	return func(g *starling.Goal) {
		g.Lineage = starling.Lineage{AppID: id, Deleted: starling.Generation{Epoch: 1, Sequence: deleted}}
	}
}

func TestRequestsForAnotherAppOfTheNameAreRefused(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	r.leader.setGoal(goal(5, r.push(versionFiles("1", "ok")), running(t), withLineage("b", 4)))
	m.await(5, starling.MachineHealthy)
	for query, want := range map[string]int{
		"": http.StatusOK, // an earlier release
		"app_id=b&app_generation=1.9&app_deleted=1.4": http.StatusOK,
		"app_generation=1.5":                          http.StatusOK,
		"app_id=c":                                    http.StatusNotFound,
		"app_generation=1.3":                          http.StatusNotFound,
		"app_generation=1.7&app_deleted=1.6":          http.StatusNotFound,
		"app_deleted=x":                               http.StatusBadRequest,
	} {
		for _, route := range []string{rpc.RouteMachineApp, rpc.RouteMachineOutput, rpc.RouteMachineRun, rpc.RouteMachineClean} {
			status, text := askDesk(t, m, asServer(), route, helloQuery+query, `{"command":["true"]}`)
			if status != want || status == http.StatusOK && route == rpc.RouteMachineOutput && !strings.Contains(text, "starting 1") {
				t.Errorf("%s?%s: %d %s", route, query, status, text)
			}
		}
	}
}

func TestFollowingEndsWithItsApp(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	r.leader.setGoal(goal(1, r.push(versionFiles("1", "ok")), running(t), withLineage("a", 0)))
	m.await(1, starling.MachineHealthy)
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.agent.AppHandler().ServeHTTP(w, r.WithContext(starling.WithIdentity(r.Context(), asServer())))
	}))
	defer srv.Close()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, srv.URL+"/app/v1/output?"+helloQuery+"follow=true", nil)
	if err != nil {
		t.Fatal(err)
	}
	res, err := srv.Client().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	r.leader.setGoal(goal(3, r.push(versionFiles("2", "ok")), running(t), withLineage("b", 2)))
	m.await(3, starling.MachineHealthy)
	for parts := json.NewDecoder(res.Body); ; {
		var part rpc.OutputPart
		if err := parts.Decode(&part); errors.Is(err, io.EOF) {
			return
		} else if err != nil || strings.Contains(part.Text, "starting 2") {
			t.Fatalf("%+v, %v", part, err)
		}
	}
}

// Servers of earlier releases send no lineage, so both apps write to one log.
func TestOutputFromBeforeAMissedDeletionIsOmitted(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	r.leader.setGoal(goal(1, r.push(versionFiles("1", "ok")), running(t)))
	m.await(1, starling.MachineHealthy)
	r.leader.setGoal(goal(3, r.push(versionFiles("2", "ok")), running(t)))
	m.await(3, starling.MachineHealthy)
	read := func() string {
		_, text := askDesk(t, m, asServer(), rpc.RouteMachineOutput, helloQuery+"app_id=b&app_generation=1.3&app_deleted=1.2", "")
		return text
	}
	time.Sleep(time.Second) // the resolution of the log's timestamps
	r.leader.setGoal(goal(4, r.push(versionFiles("3", "ok")), running(t)))
	m.await(4, starling.MachineHealthy)
	if text := read(); strings.Contains(text, "starting 1") || !strings.Contains(text, "starting 3") {
		t.Error(text)
	}
	if err := os.RemoveAll(m.app("output-times")); err != nil {
		t.Fatal(err)
	}
	if text := read(); strings.Contains(text, "starting 1") {
		t.Errorf("without timestamps: %s", text)
	}
}
