package daysim

import (
	"errors"
	"time"

	"github.com/starlingdeploy/starling/bench/sim/planemodel"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// newWorker returns a slot that reaches the leader at once.
func (w *world) newWorker(name string) *planemodel.Worker {
	return &planemodel.Worker{
		World: &w.World, Name: name, BeatEvery: beatEvery,
		Call: func(_ time.Duration, request planemodel.Request, done planemodel.Reply) {
			request(w.leader, func(got any, err error) {
				if err != nil && !errors.Is(err, starling.ErrFenced) && !errors.Is(err, starling.ErrConflict) {
					w.Fail("the leader refuses %s: %v", name, err)
				}
				done(got, err)
			})
		},
		Draw:   func(job *starling.Deployment) planemodel.Build { return w.drawBuild(name, job) },
		OnFree: func(since time.Duration) { w.working.Add(since, w.Now) },
	}
}

func (w *world) drawBuild(worker string, job *starling.Deployment) planemodel.Build {
	f := w.byID[job.ID]
	f.attempts++
	switch {
	case w.Rand.IntN(1000) < workersDie:
		return planemodel.Build{Takes: w.Between(0, f.Build), Away: workerAway}
	case f.broken:
		return planemodel.Build{Takes: w.Between(0, f.Build), Result: planemodel.Failure(worker, job)}
	}
	artifact := starling.Artifact{Digest: starling.DigestOf([]byte(f.id)), Bytes: f.Bytes, Files: 1, Chunks: int(f.Bytes/chunkBytes) + 1}
	return planemodel.Build{Takes: f.Build, Result: planemodel.Completion(worker, f.id, rpc.CompleteRequest{Lease: job.Lease, NewBytes: f.NewBytes, Artifact: artifact})}
}
