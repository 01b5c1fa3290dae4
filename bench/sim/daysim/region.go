package daysim

import (
	"time"

	"github.com/starlingdeploy/starling/bench/sim/fleetmodel"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// region is one region of machines, as its leader reports on it.
type region struct {
	*fleetmodel.Region
	w    *world
	name string
}

// part is what one region does for one deployment.
type part struct {
	region *region
	f      *fate
	report starling.RegionReport
	cancel func() // of its transfers
	over   bool
}

// steer tells the regions of a goal that is new or has a new revision.
func (w *world) steer(f *fate, d *starling.Deployment) {
	g, ok := w.fsm.View().Goal(d.App)
	if !ok || g.Generation != d.Generation || g.Revision == f.revision {
		return
	}
	f.revision = g.Revision
	if f.parts == nil {
		for _, r := range w.regions {
			p := &part{region: r, f: f, cancel: func() {}, report: starling.RegionReport{
				Region: r.name, App: f.app, Generation: g.Generation, Revision: g.Revision,
				Placing: starling.Placing{Name: r.name, ChunksTotal: 1}, Counts: starling.Counts{Target: w.conf.AppMachines / w.conf.Regions},
			}}
			f.parts = append(f.parts, p)
			p.later(w.Between(newsTravels/2, newsTravels*2), p.replicate)
		}
		return
	}
	goal := *g
	for _, p := range f.parts {
		p.later(w.Between(newsTravels/2, newsTravels*2), func() { p.take(&goal) })
	}
}

// later does something unless the part has stopped meanwhile.
func (p *part) later(d time.Duration, do func()) {
	p.region.w.After(d, func() {
		if !p.over {
			do()
		}
	})
}

// stop gives up what is under way.
func (p *part) stop() {
	p.over = true
	p.cancel()
}

// replicate brings the artifact to the region's caches and machines.
func (p *part) replicate() {
	p.say()
	p.cancel = p.region.Deliver(&p.f.Submission, p.f.priority, func() {
		p.report.Placing.Placed, p.report.Placing.ChunksDone = true, 1
		p.say()
	}, func() {
		p.later(p.region.w.conf.Overhead, func() {
			n := &p.report.Counts
			n.Failed = p.odd(n.Target)
			n.Staged = n.Target - n.Failed
			p.say()
		})
	})
}

// odd draws how many of n machines fail for reasons of their own.
func (p *part) odd(n int) int {
	failed := 0
	for range n {
		if p.region.w.Rand.IntN(10_000) < machinesFail {
			failed++
		}
	}
	return failed
}

// take has the machines that a wave newly allows activate.
func (p *part) take(g *starling.Goal) {
	p.report.Revision = g.Revision
	n := &p.report.Counts
	if g.Stage == starling.StageActivate {
		n.Due = int(int64(n.Target) * int64(g.Cutoff) / int64(starling.CutoffAll))
		n.Due = max(n.Due, n.Failed)
	}
	p.say()
	due := n.Due
	p.later(p.region.w.Between(activateLeast, activateMost), func() {
		n := &p.report.Counts
		switch {
		case n.Due != due:
			return // a later wave is under way
		case p.f.bad:
			n.Failed = due
		default:
			n.Healthy = due - n.Failed
		}
		p.say()
	})
}

// say reports to the home.
func (p *part) say() {
	w := p.region.w
	if err := w.leader.RegionReports(w.fsm.View(), []starling.RegionReport{p.report}, w.Wall()); err != nil {
		w.Fail("%v", err)
	}
	w.leader.Look()
}
