package daysim

import (
	"errors"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

// worker is one slot that builds.
type worker struct {
	w     *world
	name  string
	job   *fate
	lease uint64
	since time.Duration // that it builds
}

// ask is a worker's question for a job.
type ask struct {
	worker *worker
	at     *control.LeaseWaiter
}

// seek asks for a job, and waits for it.
func (k *worker) seek() {
	a := &ask{k, control.NewLeaseWaiter(k.name+"/0", nil, false)}
	k.w.leader.Workers.Asked(k.name, k.w.wall())
	k.w.leaseQueue.Add(a.at)
	k.w.asks = append(k.w.asks, a)
	k.w.grant()
}

// grant hands out jobs as far as there are any.
func (w *world) grant() {
	for {
		w.leaseQueue.Follow(w.leader, w.fsm.View(), w.wall())
		batch := w.leaseQueue.Take(w.fsm.View())
		if len(batch) == 0 {
			return
		}
		cmds, err := control.LeaseCommands(batch, w.wall())
		if err != nil {
			w.fail(err)
			return
		}
		w.leader.Grant(batch, w.enter(cmds), nil, w.wall())
		w.leaseQueue.Done(batch)
		waiting := w.asks
		w.asks = nil
		for _, a := range waiting {
			job, again, ok, err := a.at.Answer()
			switch {
			case err != nil:
				w.fail(fmt.Errorf("%s: %w", a.worker.name, err))
			case again || ok && job == nil:
				a.worker.seek()
			case ok:
				a.worker.build(job)
			default:
				w.asks = append(w.asks, a)
			}
		}
	}
}

// build works on a job as chance has it.
func (k *worker) build(d *starling.Deployment) {
	w, f := k.w, k.w.byID[d.ID]
	k.job, k.lease, k.since = f, d.Lease, w.Now
	f.attempts++
	took, lease := f.Build, d.Lease
	end := k.complete
	switch {
	case w.rng.IntN(1000) < workersDie:
		took, end = time.Duration(w.rng.Float64()*float64(took)), k.die
	case f.broken:
		took, end = time.Duration(w.rng.Float64()*float64(took)), k.fail
	}
	w.After(took, func() {
		if k.lease == lease {
			end()
		}
	})
}

// free ends the work on a job.
func (k *worker) free(rest time.Duration) {
	k.w.working.Add(k.since, k.w.Now)
	k.job, k.lease = nil, 0
	k.w.After(rest, k.seek)
}

// die makes the worker silent; another takes its place after a while.
func (k *worker) die() { k.free(workerAway) }

func (k *worker) complete() {
	w, f := k.w, k.job
	req := rpc.CompleteRequest{Lease: k.lease, NewBytes: f.NewBytes, Artifact: starling.Artifact{
		Digest: starling.DigestOf([]byte(f.id)), Bytes: f.Bytes, Files: 1, Chunks: int(f.Bytes/chunkBytes) + 1,
	}}
	done, _, err := w.leader.Complete(w.fsm.View(), k.name, f.id, req)
	if err == nil {
		err = w.commit(raftfsm.TypeJobComplete, done).Err
	}
	if err == nil {
		w.leader.Workers.Built(k.name, f.id, w.wall())
	}
	if err != nil && !errors.Is(err, starling.ErrFenced) && !errors.Is(err, starling.ErrConflict) {
		w.fail(fmt.Errorf("%s completes %s: %w", k.name, f.id, err))
	}
	k.free(askPause)
}

func (k *worker) fail() {
	err := k.w.commit(raftfsm.TypeJobFail, raftfsm.JobFail{ID: k.job.id, Lease: k.lease, Reason: "exit status 2"}).Err
	if err != nil && !errors.Is(err, starling.ErrFenced) && !errors.Is(err, starling.ErrConflict) {
		k.w.fail(fmt.Errorf("%s fails %s: %w", k.name, k.job.id, err))
	}
	k.free(askPause)
}

// beat sends the heartbeats of all that build. One whose job has ended gives it up.
func (w *world) beat() {
	v := w.fsm.View()
	for _, k := range w.workers {
		if k.job == nil {
			continue
		}
		if err := w.leader.Heartbeat(v, k.name, k.job.id, rpc.HeartbeatRequest{Lease: k.lease}, w.wall()); err != nil {
			k.free(askPause)
		}
	}
	w.After(beatEvery, w.beat)
}
