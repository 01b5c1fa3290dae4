package fleetmodel

import (
	"math"

	"github.com/starlingdeploy/starling/bench/rig/vclock"
)

const bytesPerMbit = 125_000

// Region has what limits the transfers to one region's machines. All machines of a group receive alike, so they have one link.
type Region struct {
	WAN, Caches    *Link
	Machines, CPUs []*Link // by group

	fleet *Fleet
}

// NewRegion returns an idle region with the given number of caches.
func (f *Fleet) NewRegion(clock *vclock.Queue, caches float64) *Region {
	link := func(mbit float64) *Link { return NewLink(clock, mbit*bytesPerMbit/f.LinkFactor) }
	r := &Region{fleet: f, WAN: link(f.WANMbit), Caches: link(caches * f.CacheMbit)}
	for range f.Groups() {
		r.Machines, r.CPUs = append(r.Machines, link(f.MachineMbit)), append(r.CPUs, NewLink(clock, f.Cores))
	}
	return r
}

// Deliver brings a build's new bytes to the app's machines. Chunks are passed on as they arrive, so all links work at
// once. replicated is called when the caches have all bytes, and delivered when the machines do. Neither is called after cancel.
func (r *Region) Deliver(s *Submission, priority int, replicated, delivered func()) (cancel func()) {
	f, bytes := r.fleet, float64(s.NewBytes)
	cells := min(math.Ceil(float64(f.Machines)/float64(f.Regions*f.CellSize)), float64(f.AppMachines/f.Regions))
	group := s.App % len(r.Machines)
	steps := [...]struct {
		link   *Link
		amount float64
	}{
		{r.WAN, bytes * float64(min(f.Regions-1, 1))},
		{r.Caches, bytes * cells * f.CellCopies},
		{r.Machines[group], bytes},
		{r.CPUs[group], bytes / 1e9 * f.ReceivePerGB},
	}
	var transfers [len(steps)]*Transfer
	left := len(steps)
	for i, step := range steps {
		transfers[i] = step.link.Send(step.amount, priority, s.At, func() {
			if step.link == r.WAN {
				replicated()
			}
			if left--; left == 0 {
				delivered()
			}
		})
	}
	return func() {
		for i, t := range transfers {
			steps[i].link.Cancel(t)
		}
	}
}
