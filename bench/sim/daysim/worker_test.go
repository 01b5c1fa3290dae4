package daysim

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// The first worker is first in the lease queue, so only the leader's exclusions keep the build from it.
func TestAWorkerThatFailsItsSelfTestGetsNoBuild(t *testing.T) {
	for fault, want := range map[starling.NodeFault]string{"": "worker-0000/0", starling.FaultDiskFull: "worker-0001/0"} {
		c := brief(1)
		c.Workers = 2
		w := newWorld(c)
		w.begin()
		w.After(10*time.Millisecond, func() { w.leader.Workers.Tested("worker-0000", rpc.WorkerFault{Fault: fault}, w.Wall()) })
		w.After(20*time.Millisecond, func() { w.submit(w.fates[len(w.fates)-1]) })
		for e, ok := w.Next(time.Second); ok; e, ok = w.Next(time.Second) {
			e.Do()
		}
		if d, _ := w.View().Deployment(w.fates[len(w.fates)-1].id); w.Err != nil || d.Worker != want {
			t.Errorf("with fault %q, %q builds instead of %s: %v", fault, d.Worker, want, w.Err)
		}
	}
}
