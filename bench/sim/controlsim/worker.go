package controlsim

import (
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/bench/sim/planemodel"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// worker builds, or does not.
type worker struct {
	node
	planemodel.Worker
}

func (r *region) newWorker(i int) *worker {
	k := &worker{node: r.newNode("w", i)}
	k.Worker = planemodel.Worker{
		World: &r.w.World, Name: plain(&k.node), LeaseWait: leaseWaits, BeatEvery: rpc.HeartbeatEvery,
		Call: func(timeout time.Duration, request planemodel.Request, done reply) {
			r.atLeader(&k.node, timeout, func(s *server, a reply) { request(s.leaderState, a) }, done)
		},
		Draw:    func(job *starling.Deployment) planemodel.Build { return r.w.drawBuild(k.Name, job) },
		OnHeard: func(job *starling.Deployment) { r.ledger.heard(job.ID, job.Lease) },
		OnAlive: func(alive bool) {
			r.w.tell("%s is alive: %t", k.name, alive)
			k.up = alive
			r.version++
		},
	}
	return k
}

// atLeader asks the leader of the worker's region by way of any server.
func (r *region) atLeader(from *node, within time.Duration, serve handler, done reply) {
	r.w.ask(from, r.anyServer(), within, func(s *server, a reply) { s.atLeader(1, serve, a) }, done)
}

// drawBuild decides how an attempt goes. A worker that goes silent comes back when its
// lease is long over, and does as if nothing had happened.
func (w *world) drawBuild(worker string, job *starling.Deployment) planemodel.Build {
	w.stats.Builds++
	switch mood := w.Rand.IntN(100); {
	case mood < w.plan.workersDie:
		return planemodel.Build{Takes: w.Between(time.Second, 10*time.Second), Away: w.Between(2*time.Second, 30*time.Second)}
	case mood < w.plan.workersDie+w.plan.workersHang:
		w.tell("%s goes silent with %s, lease %d", worker, job.ID, job.Lease)
		return planemodel.Build{Takes: w.Between(5*time.Second, 40*time.Second), Result: w.completion(worker, job), Silent: true}
	case mood < w.plan.workersDie+w.plan.workersHang+w.plan.buildsFail:
		return planemodel.Build{Takes: w.Between(time.Second, 20*time.Second), Result: planemodel.Failure(worker, job)}
	default:
		return planemodel.Build{Takes: w.Between(time.Second, 30*time.Second), Result: w.completion(worker, job), Stubborn: w.chance(10)}
	}
}

// built is what a build under a lease gives: builds are not reproducible here, so that
// the ledger sees whose work was taken.
func built(id string, lease uint64) starling.Digest {
	return starling.DigestOf(fmt.Appendf(nil, "%s under %d", id, lease))
}

func (w *world) completion(worker string, job *starling.Deployment) planemodel.Request {
	artifact := starling.Artifact{Digest: built(job.ID, job.Lease), Bytes: 1000, Files: 1, Chunks: 10}
	return func(l *planemodel.Leader, answer reply) {
		if d, ok := l.Server.View().Deployment(job.ID); w.conf.Break == StaleLease && ok && d.Lease != 0 {
			l.Server.Commit("worker:"+worker, raftfsm.TypeJobComplete, raftfsm.JobComplete{ID: d.ID, Lease: d.Lease, Artifact: artifact}, answer)
			return
		}
		planemodel.Completion(worker, job.ID, rpc.CompleteRequest{Lease: job.Lease, Artifact: artifact})(l, answer)
	}
}
