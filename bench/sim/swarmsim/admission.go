package swarmsim

import (
	"slices"

	"github.com/starlingdeploy/starling/swarm"
)

func (w *world) admissionOf(p *port, job int32) *swarm.Admission {
	if p.admissions == nil {
		p.admissions = make([]swarm.Admission, len(w.jobs))
	}
	return &p.admissions[job]
}

// holdsSlot reports whether an active upload still counts against its port's slots.
func (w *world) holdsSlot(p *port, f *fetch) bool {
	return w.clock.now < f.activeAt+p.pace.Patience(f.size, f.sent)
}

// running returns the backlog of a job's uploads that hold a slot.
func (w *world) running(p *port, job int32) swarm.Backlog {
	var b swarm.Backlog
	for _, i := range p.active {
		if f := &w.fetches[i]; f.job == job && w.holdsSlot(p, f) {
			b.AddRunning(&p.pace, f.size, f.sent, w.clock.now-f.activeAt)
		}
	}
	return b
}

func (w *world) admits(p *port, f *fetch, b swarm.Backlog) bool {
	return int(f.m) >= w.cfg.Machines || f.order > 0 || w.admissionOf(p, f.job).Admits(w.clock.now, p.slots, b, f.size)
}

// admit starts waiting uploads, in the order of the queue.
func (w *world) admit(at int32) {
	p := &w.ports[at]
	w.expireQueued(p)
	if len(p.queue) == 0 {
		return
	}
	taken, recheck := 0, w.clock.now+swarm.AdmissionEvery
	count := func(f *fetch) {
		if until := f.activeAt + p.pace.Patience(f.size, f.sent); w.clock.now < until {
			taken, recheck = taken+1, min(recheck, until)
		}
	}
	for _, i := range p.active {
		count(&w.fetches[i])
	}
	for taken < p.slots && len(p.queue) > 0 {
		f := &w.fetches[p.queue[0]]
		if !w.admits(p, f, w.running(p, f.job)) {
			break
		}
		f.activeAt = w.clock.now
		count(f)
		p.active = append(p.active, p.queue[0])
		p.queue = slices.Delete(p.queue, 0, 1)
	}
	if len(p.queue) > 0 && p.slotAt <= w.clock.now {
		p.slotAt = recheck
		w.clock.at(p.slotAt, event{kind: portWake, a: at})
	}
}

// refuses reports whether a machine answers f with busy, and if so sets f.retryAfter.
func (w *world) refuses(p *port, f *fetch) bool {
	backlog := w.running(p, f.job)
	for _, i := range p.queue {
		if o := &w.fetches[i]; o.job == f.job {
			backlog.AddWaiting(o.size)
		}
	}
	if p.frozen || f.order > 0 || !w.admissionOf(p, f.job).Refuses(w.clock.now, p.slots, backlog, f.size) {
		return false
	}
	f.retryAfter = backlog.RetryAfter()
	return true
}

// expireQueued answers busy to machines that have waited for swarm.QueuePatience, as blobcache.Server does.
func (w *world) expireQueued(p *port) {
	for len(p.queue) > 0 {
		i := p.queue[0]
		f := &w.fetches[i]
		if int(f.m) >= w.cfg.Machines || w.clock.now-f.queuedAt < swarm.QueuePatience {
			return
		}
		p.queue = slices.Delete(p.queue, 0, 1)
		w.clock.after(w.latency(f.from, f.m), event{kind: failBusy, a: i, life: f.gen})
	}
}
