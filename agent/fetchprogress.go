package agent

import (
	"cmp"
	"time"

	"github.com/starlingdeploy/starling/swarm"
)

// scheduleProgress arranges the next call of reportProgress, unless one is due or nothing is being fetched.
func (f *swarmRunner) scheduleProgress() {
	if !f.progressDue && len(f.fetches) > 0 {
		f.progressDue = true
		f.progress.Reset(swarm.ProgressEvery)
	}
}

// reportProgress tells the swarm.Peer how far each fetch has come.
func (f *swarmRunner) reportProgress() {
	f.progressDue = false
	var events []swarm.FetchProgress // collected first, because a step may start and cancel fetches
	for _, c := range f.fetches {
		if time.Since(c.run.askedAt) >= swarm.ProgressEvery {
			events = append(events, c.report())
		}
	}
	for _, ev := range events {
		f.step(ev)
	}
	f.scheduleProgress()
}

// report counts the bytes from the start of the run to the end of this chunk.
// An answer that has not begun is assumed to be as large as the one before it.
func (c *chunkFetch) report() swarm.FetchProgress {
	ev, size := swarm.FetchProgress{Request: c.request}, int64(0)
	for _, earlier := range c.run.chunks {
		size = cmp.Or(earlier.progress.Total.Load(), size)
		ev.Bytes, ev.Total = ev.Bytes+earlier.progress.Bytes.Load(), ev.Total+size
		if earlier == c {
			break
		}
	}
	return ev
}
