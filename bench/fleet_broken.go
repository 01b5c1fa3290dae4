package bench

import (
	"sync"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const maxBrokenShare = 0.05

// brokenRobots is the set of simulated machines that have acted as broken.
type brokenRobots struct{ names sync.Map }

// amend changes the report of a machine whose name falls into the broken share. It returns false if the machine stays silent.
func (b *brokenRobots) amend(r *starling.MachineReport, share float64) bool {
	within := func(share float64) bool {
		return starling.Cutoff(share*float64(starling.CutoffAll)).Selects(r.Node, "broken")
	}
	if share == 0 || !within(share) {
		return true
	}
	b.names.Store(r.Node, true)
	r.State, r.ChunksDone, r.Fault = starling.MachineFetching, 0, starling.FaultDiskFull
	return within(share / 2)
}

func (b *brokenRobots) count() (n int) {
	for range b.names.Range {
		n++
	}
	return n
}
