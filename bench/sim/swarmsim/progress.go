package swarmsim

import (
	"slices"

	"github.com/starlingdeploy/starling/swarm"
)

// scheduleProgress arranges the next progress report, unless one is due or nothing is being fetched.
func (m *machine) scheduleProgress() {
	if !m.progressDue && len(m.open) > 0 {
		m.progressDue = true
		m.later(swarm.ProgressEvery, event{kind: progressReport})
	}
}

// reportProgress sends a FetchProgress event for each open fetch, as the agent does.
func (m *machine) reportProgress() {
	w := m.w
	m.progressDue = false
	for _, i := range slices.Clone(m.open) {
		f := &w.fetches[i]
		if f.cancelled || f.behind || w.clock.now-f.at < swarm.ProgressEvery {
			continue
		}
		ev := swarm.FetchProgress{Request: w.requestOf(f)}
		if ev.Bytes = w.received(i); ev.Bytes > 0 {
			ev.Total = f.size
		}
		m.step(ev)
	}
	m.scheduleProgress()
}

// received estimates how many bytes of a fetch have arrived. Quanta arrive gradually.
func (w *world) received(i int32) int64 {
	f := &w.fetches[i]
	if f.lost {
		return 0
	}
	n := f.sent
	if p := &w.ports[f.from]; p.sending && p.now == i && p.nowGen == f.gen {
		n -= int64((p.nowEnd - w.clock.now).Seconds() * float64(p.up))
	}
	for _, a := range f.acks {
		if a.at > w.clock.now {
			n -= min(a.n, int64((a.at-w.clock.now).Seconds()*float64(w.ports[f.m].down)))
		}
	}
	return max(n, 0)
}
