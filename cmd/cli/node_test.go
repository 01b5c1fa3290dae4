package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestDrainSparesTheLastMachineOfAnApp(t *testing.T) {
	var drains atomic.Int32
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			drains.Add(1)
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(map[string]any{
			"/v1/regions":        []starling.RegionStatus{{Name: "us"}},
			"/v1/nodes/m1":       starling.NodeDetail{NodeStatus: starling.NodeStatus{Node: starling.Node{Alive: true}}, LastOf: []string{"shop"}},
			"/v1/nodes/m1/drain": starling.Machine{Name: "m1", Standing: starling.StandingDraining},
		}[r.URL.Path]); err != nil {
			t.Error(err)
		}
	}))
	defer srv.Close()
	_, errs, code := cli(t, "node", "drain", "m1", "--addr", srv.URL)
	if wantParts(t, errs, "left to run shop", "--force"); code == 0 || drains.Load() != 0 {
		t.Errorf("exit %d after %d drains", code, drains.Load())
	}
	if _, errs, code := cli(t, "node", "drain", "m1", "--force", "--addr", srv.URL); code != 0 || drains.Load() != 1 {
		t.Errorf("with --force: exit %d: %s", code, errs)
	}
}

func TestNodeCommandsChangeNothingInTheWrongRegion(t *testing.T) {
	serveBusyDay(t, 0)
	_, errs, _ := cli(t, "node", "drain", "m1")
	wantParts(t, errs, "several regions have a node m1: r1, r2", "--region r1", "r9, which does not answer")
	if _, errs, code := cli(t, "node", "list", "--all-regions"); code != exit.Failed || !strings.Contains(errs, "lacks region r9") {
		t.Errorf("exit %d: %s", code, errs)
	}
	if _, errs, code := cli(t, "node", "status", "everywhere", "--json"); code != 0 || errs != "" {
		t.Errorf("a local name must win: exit %d: %s", code, errs)
	}
}

func TestMessageOfANodeFitsATerminal(t *testing.T) {
	reason := strings.Repeat("the process has exited; ", 20) + "no database"
	d := &starling.NodeDetail{Reports: []starling.MachineReport{{App: "web", Reason: reason}}}
	d.Name, d.Problem, d.Running = "m1", reason, map[string]starling.Digest{}
	for i := range 30 {
		d.Running["app"+strconv.Itoa(i)] = starling.DigestOf(nil)
	}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := json.NewEncoder(w).Encode(map[string]any{"/v1/nodes/m1": d}[r.URL.Path]); err != nil {
			t.Error(err)
		}
	}))
	defer srv.Close()
	shown, piped := outputOf(t, "node", "status", "m1", "--addr", srv.URL)
	for line := range strings.Lines(shown) {
		if len(line) > 100 {
			t.Errorf("%d columns: %s", len(line), line)
		}
	}
	wantParts(t, strings.Join(strings.Fields(shown), " "), "30 apps", reason)
	wantParts(t, piped, "app29@", reason)
}
