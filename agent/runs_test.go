package agent

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

func TestSmallChunksArriveInRuns(t *testing.T) {
	testenv.Integration(t)
	for _, count := range []int{1, 3} {
		onVirtualTime(t, func(t *testing.T, r *region) {
			r.startCache()
			r.packing.SmallChunks = true
			var inRuns atomic.Int64
			counted := func(c *Config) {
				c.DownloadBytesPerSecond = 25 << 20
				c.Trace = func(step swarm.Record) {
					for _, e := range step.Effects {
						if run, ok := e.(swarm.FetchRun); ok {
							inRuns.Add(int64(len(run.Requests) - 1))
						}
					}
				}
			}
			var machines []*machine
			for i := range count {
				machines = append(machines, r.machine(fmt.Sprint("m", i+1), counted))
			}
			files := map[string][]byte{"version": []byte("v1"), "big": noise(3, 12<<20)} // about 90 chunks
			r.leader.setGoal(goal(1, r.push(files)))
			for _, m := range machines {
				m.await(1, starling.MachineHealthy)
				checkTree(t, m, files)
			}
			if saved := inRuns.Load(); saved < 30 {
				t.Errorf("runs saved %d machines only %d requests", count, saved)
			}
		})
	}
}
