package agent

import (
	"runtime"
	"strconv"
	"testing"
	"weak"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// inLoop runs a function in the agent's loop.
type inLoop struct {
	light
	common
	f func()
}

func (e inLoop) apply() { e.f() }

func TestReplacedReleasesAreGarbage(t *testing.T) {
	for _, method := range []switchMethod{
		{"shared port", "ok", defaults},
		{"proxy", "ok", proxied},
		{"sockets", "given", passedSockets},
		{"stop-first", "ok", func(g *starling.Goal) { g.Deploy.Switch = starling.SwitchStopFirst }},
	} {
		t.Run(method.name, func(t *testing.T) {
			t.Parallel()
			r := newRegion(t)
			r.startCache()
			m := r.machine("m1", kept(t))
			m.deploy(smallFiles("first", method.mode), starling.MachineHealthy, method.edit)
			running := make(chan weak.Pointer[starling.Goal], 1)
			m.agent.run.post(inLoop{f: func() { running <- weak.Make(m.agent.apps["hello"].state.Record().Running) }})
			first := <-running
			if first.Value() == nil {
				t.Fatal("nothing runs")
			}
			m.deploy(smallFiles("bad", "crash"), starling.MachineFailed, method.edit)
			for i := range 3 {
				m.deploy(smallFiles(strconv.Itoa(i), method.mode), starling.MachineHealthy, method.edit)
				runtime.GC()
			}
			if first.Value() != nil {
				t.Error("the first release is still reachable after three others")
			}
		})
	}
}
