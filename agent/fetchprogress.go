package agent

import (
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
