package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// grantedTurns counts the turns that the machines get if all ask at once.
func (w *world) grantedTurns() (n int) {
	var requests []rpc.TurnRequest
	for _, m := range w.machines {
		requests = append(requests, rpc.TurnRequest{App: "web", Machine: m.Name, ID: 1, State: rpc.TurnWanted})
	}
	for _, a := range w.leader.Turns(w.view(), requests, w.Now) {
		if a.Granted {
			n++
		}
	}
	return n
}

func TestTurnsFollowTheServingProcessWithTheFewestMachines(t *testing.T) {
	for name, c := range map[string]struct {
		limit  string
		second starling.Process
		want   int
	}{
		"no limit":               {"", starling.Process{}, 4},
		"half of all":            {"50%", starling.Process{Port: 81}, 2},
		"a server on one":        {"50%", starling.Process{Port: 81, Targets: "name == east-1"}, 1},
		"a worker on one":        {"50%", starling.Process{Targets: "name == east-1"}, 2},
		"a server on no machine": {"50%", starling.Process{Port: 81, Targets: "name == none"}, 2},
	} {
		w := newWorld(t, 4)
		w.allMachines(keepsActivating)
		c.second.Run = []string{"second"}
		w.rollOutWeb(func(a *starling.App) {
			a.Deploy.Run, a.Deploy.Strategy.MaxUnavailable = nil, c.limit
			a.Deploy.Processes = map[string]starling.Process{"web": {Run: []string{"web"}, Port: 80}, "second": c.second}
		})
		if got := w.grantedTurns(); got != c.want {
			t.Errorf("%s: %d turns, want %d", name, got, c.want)
		}
	}
}

func TestNoTurnIsGrantedWhileAnotherLeaderMayHaveGrantedOne(t *testing.T) {
	stall := func(d time.Duration) func(*world) {
		return func(w *world) {
			w.leader.Stalls.Watch(w.Now.Add(-d))
			w.leader.Stalls.Ran(w.Now, func(time.Duration) {})
		}
	}
	for name, c := range map[string]struct {
		event func(*world)
		want  int
	}{
		"an election":                          {func(w *world) { w.elect(w.testRegion) }, 0},
		"an election before the first machine": {func(w *world) { w.elect(w.testRegion); w.leader.Conf.NoMachines = true }, 1},
		"a stall of 5 seconds":                 {stall(5 * time.Second), 0},
		"a shorter stall":                      {stall(5*time.Second - 1), 1},
	} {
		w := newWorld(t, 1)
		w.release("web")
		if c.event(w); w.grantedTurns() != c.want {
			t.Errorf("after %s, want %d turns", name, c.want)
		}
	}
}
