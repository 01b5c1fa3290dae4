package agent

import (
	"time"

	"github.com/starlingdeploy/starling/swarm"
)

// scheduleProgress arranges the next call of reportProgress, unless one is due or nothing is being fetched or dialled.
func (f *swarmRunner) scheduleProgress() {
	if f.progressAt.IsZero() && len(f.fetches)+len(f.dials) > 0 {
		f.progressAt = time.Now().Add(swarm.ProgressEvery)
		f.progress.Reset(swarm.ProgressEvery)
	}
}

// reportProgress tells the swarm.Peer how far each fetch has come, and how late this call is.
func (f *swarmRunner) reportProgress() {
	late := time.Since(f.progressAt)
	f.progressAt = time.Time{}
	f.step(swarm.Lagging{By: late})
	var events []swarm.FetchProgress // collected first, because a step may start and cancel fetches
	for q, c := range f.fetches {
		if time.Since(c.askedAt) >= swarm.ProgressEvery {
			events = append(events, swarm.FetchProgress{Request: q, Bytes: c.progress.Bytes.Load(), Total: c.progress.Total.Load()})
		}
	}
	for _, ev := range events {
		f.step(ev)
	}
	f.scheduleProgress()
}
