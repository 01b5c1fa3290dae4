package cell

import (
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Machines that a goal leaves out are counted from its waves on, whether they speak or not.
func TestTallyOfMachinesThatLeave(t *testing.T) {
	nodes := machines(6)
	nodes[0].Tags = map[string]string{"role": "db"}
	nodes[4].Tags = map[string]string{"role": "db"} // and runs the app, as of a goal long ago
	nodes[5].Alive = false
	ta := NewTally("us")
	ta.SetMembers(nodes)
	g := goalOf("web", 1)
	g.Deploy.Targets, g.Former, g.Cutoff = "name in (m0000, m0001)", []string{"role == web"}, 0
	at := time.Unix(100, 0)
	say := func(i int, s starling.MachineState) {
		t.Helper()
		r := starling.MachineReport{Node: fmt.Sprintf("m%04d", i), App: "web", Generation: g.Generation, State: s, Leaving: true, Reason: "busy"}
		if _, err := ta.Record(r, at); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(when string, want starling.Leaving, settled bool) {
		t.Helper()
		m, _ := ta.Count(g, at)
		if c := m.Counts; c.Leaving != want || c.Target != 2 || c.Joining != 1 || c.Absent != 0 || (c.Leaving.Stopped+c.Leaving.Failed >= c.Leaving.Due) != settled {
			t.Errorf("%s: %+v, want %+v", when, c, want)
		}
	}
	expect("before the first wave", starling.Leaving{Target: 2}, true)
	say(2, starling.MachineHealthy) // it had no release of the app, say
	expect("its turn has not come", starling.Leaving{Target: 2}, true)

	later := *g
	later.Revision, later.Cutoff = 2, starling.CutoffAll
	g = &later
	expect("all are due", starling.Leaving{Target: 2, Due: 2, Stopped: 1}, false)
	say(4, starling.MachineStaged)
	expect("one more says that it has the app", starling.Leaving{Target: 3, Due: 3, Stopped: 1}, false)
	say(4, starling.MachineFailed)
	expect("which cannot stop it", starling.Leaving{Target: 3, Due: 3, Stopped: 1, Failed: 1}, false)
	at = at.Add(leaverReportTimeout)
	expect("the last one is of a version that says nothing", starling.Leaving{Target: 2, Due: 2, Stopped: 1, Failed: 1}, true)

	ahead := starling.MachineReport{Node: "m0003", App: "web", Generation: starling.Generation{Epoch: 66}, State: starling.MachineHealthy}
	if _, err := ta.Record(ahead, at); err != nil {
		t.Fatal(err)
	}
	expect("it ignores the goal because it has a newer one", starling.Leaving{Target: 3, Due: 3, Stopped: 1, Failed: 1}, false)
}
