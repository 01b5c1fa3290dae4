package sim

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/swarm"
)

// holders sums up the uploads that hold one of a port's slots.
type holders struct {
	backlog swarm.Backlog
	count   int
	recheck time.Duration // when a slot may become free without any progress
}

func (w *world) holdersOf(p *port) holders {
	h := holders{recheck: w.clock.now + swarm.AdmissionEvery}
	for _, i := range p.active {
		w.addHolder(&h, p, &w.fetches[i])
	}
	return h
}

func (w *world) addHolder(h *holders, p *port, f *fetch) {
	if until := f.activeAt + p.pace.Patience(f.size, f.sent); w.clock.now < until {
		h.backlog.AddRunning(&p.pace, f.size, f.sent, w.clock.now-f.activeAt)
		h.count++
		h.recheck = min(h.recheck, until)
	}
}

// admit starts waiting uploads as blobcache does.
func (w *world) admit(at int32) {
	p := &w.ports[at]
	if len(p.queue) == 0 {
		return
	}
	h := w.holdersOf(p)
	for h.count < p.slots && len(p.queue) > 0 {
		f := &w.fetches[p.queue[0]]
		if int(f.m) < w.cfg.Machines && !p.admission.Admits(w.clock.now, p.slots, h.backlog, f.size) {
			break
		}
		f.activeAt = w.clock.now
		w.addHolder(&h, p, f)
		p.active = append(p.active, p.queue[0])
		p.queue = slices.Delete(p.queue, 0, 1)
	}
	if len(p.queue) > 0 && p.slotAt <= w.clock.now {
		p.slotAt = h.recheck
		w.clock.at(p.slotAt, event{kind: portWake, a: at})
	}
}

// refuses reports whether a machine answers f with busy, and if so sets f.retryAfter.
// The first request for each artifact may always wait.
func (w *world) refuses(p *port, f *fetch) bool {
	sameJob := func(i int32) bool { return w.fetches[i].job == f.job }
	if p.frozen || !slices.ContainsFunc(p.active, sameJob) && !slices.ContainsFunc(p.queue, sameJob) {
		return false
	}
	backlog := w.holdersOf(p).backlog
	for _, i := range p.queue {
		backlog.AddWaiting(w.fetches[i].size)
	}
	if p.admission.Admits(w.clock.now, p.slots, backlog, f.size) {
		return false
	}
	f.retryAfter = backlog.RetryAfter()
	return true
}
