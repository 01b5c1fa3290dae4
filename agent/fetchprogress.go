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
	var events []swarm.Event // collected first, because a step may start and cancel fetches
	for q, c := range f.fetches {
		if run := c.run; run.next < len(run.chunks) && run.chunks[run.next] == c && time.Since(run.askedAt) >= swarm.ProgressEvery {
			events = append(events, swarm.FetchProgress{Request: q, Bytes: c.progress.Bytes.Load(), Total: c.progress.Total.Load()})
			if c.progress.Heartbeats.Swap(0) > 0 {
				events = append(events, swarm.Pending{Request: q})
			}
		}
	}
	for _, ev := range events {
		f.step(ev)
	}
	f.scheduleProgress()
}
