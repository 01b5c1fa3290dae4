package control

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/workers"
)

// Grant answers each request in a batch with the result of its command, or with err.
func (r *LeaderState) Grant(batch []*workers.LeaseWaiter, results []raftfsm.Result, err error, now time.Time) {
	for i, a := range batch {
		switch {
		case err != nil:
			a.Answered <- workers.LeaseAnswer{Err: err}
		case results[i].Err != nil:
			a.Answered <- workers.LeaseAnswer{Err: fmt.Errorf("lease: %w", results[i].Err)}
		default:
			d := results[i].Deployment
			if d != nil {
				r.Builds.Beat(d.ID, d.Lease, now)
			}
			a.Answered <- workers.LeaseAnswer{Job: d, Again: d == nil && !a.Once}
		}
	}
}

// unacknowledged requeues the builds and hooks whose workers have not started them.
func (r *LeaderState) unacknowledged(v raftfsm.View, o *Observations) (out []Decision) {
	reason := func(worker string) string {
		return fmt.Sprintf("worker %s did not start it within %s", worker, rpc.AcknowledgeWithin)
	}
	for _, id := range r.Builds.RevokeLate(o.since) {
		if d, ok := v.Deployment(id); ok && d.Phase == starling.PhaseBuilding && r.Builds.Revoked(id, d.Lease) {
			out = append(out, Decision{raftfsm.TypeJobRequeue, raftfsm.JobRequeue{ID: id, Lease: d.Lease, Reason: reason(d.Worker)}})
		}
	}
	for _, key := range r.Hooks.RevokeLate(o.since) {
		id, name, _ := strings.Cut(key, "/")
		if d, ok := v.Deployment(id); ok {
			if h := d.Hook(name); h != nil && r.Hooks.Revoked(key, h.Lease) {
				out = append(out, Decision{raftfsm.TypeHookRequeue, raftfsm.HookRequeue{ID: id, Hook: name, Lease: h.Lease, Reason: reason(h.Worker)}})
			}
		}
	}
	return out
}

// recordLostBuilds keeps requeued builds from going to another slot of the same silent worker.
func (r *LeaderState) recordLostBuilds(v raftfsm.View, decisions []Decision) {
	for _, decision := range decisions {
		if requeue, ok := decision.Payload.(raftfsm.JobRequeue); ok {
			if d, ok := v.Deployment(requeue.ID); ok {
				r.Workers.LostBuild(d)
			}
		}
	}
}

// Heartbeat renews a worker's lease, or fails with ErrFenced if that is over.
func (r *LeaderState) Heartbeat(v raftfsm.View, worker, id string, req rpc.HeartbeatRequest, now time.Time) error {
	d, err := r.Leased(v, worker, id, req.Lease)
	if err != nil {
		return err
	}
	r.Builds.Beat(d.ID, d.Lease, now)
	r.Workers.Heard(worker, now)
	return r.Drafts.Record(d.ID, req, now)
}

// Leased returns the deployment that a worker is building under a lease, or ErrFenced
// if that is over.
func (r *LeaderState) Leased(v raftfsm.View, worker, id string, lease uint64) (*starling.Deployment, error) {
	d, ok := v.Deployment(id)
	switch {
	case !ok:
		return nil, fmt.Errorf("deployment %.80q: %w", id, starling.ErrNotFound)
	case d.Home != r.Conf.Region:
		return nil, fmt.Errorf("the home region of deployment %s is %s: %w", id, d.Home, starling.ErrFenced)
	case d.Phase != starling.PhaseBuilding || lease == 0 || d.Lease != lease:
		return nil, fmt.Errorf("lease %d on deployment %s has ended: the deployment is %s: %w", lease, id, d.Phase, starling.ErrFenced)
	case !workers.IsLeasedTo(d, worker):
		return nil, fmt.Errorf("deployment %s is leased to %s: %w", id, d.Worker, starling.ErrForbidden)
	}
	return d, nil
}

// Complete makes the command that ends a build well. inForce is false for what the state
// machine must tell: the retry of a completion, or a lease that is over.
func (r *LeaderState) Complete(v raftfsm.View, worker, id string, req rpc.CompleteRequest) (done raftfsm.JobComplete, inForce bool, err error) {
	d, err := r.Leased(v, worker, id, req.Lease)
	if err != nil && !errors.Is(err, starling.ErrFenced) {
		return done, false, err
	}
	inForce = err == nil
	if !inForce {
		if d, _ = v.Deployment(id); d == nil || !workers.IsLeasedTo(d, worker) {
			return done, false, err
		}
	}
	a := req.Artifact
	found := ""
	if a.SHA != d.SHA && starling.IsSHA(a.SHA) || d.Ref != "" {
		found = a.SHA
	}
	a.Actor, a.Region, a.App, a.SHA = d.Actor, r.Conf.Region, d.App, d.SHA
	return raftfsm.JobComplete{
		ID: d.ID, Lease: req.Lease, SHA: found, Artifact: a, NewBytes: req.NewBytes, UploadMS: max(0, req.UploadMS), Log: req.Log, Sandboxed: req.Sandboxed, Commits: req.Commits,
		CommandMS: req.CommandMS, ImageDigest: req.ImageDigest, Reused: req.Reused, LogTimes: r.Logs.Times(id, starling.BuildSection(d.Attempt)),
	}, inForce, nil
}

// silence is for how long a worker has shown no sign of life since it began something. A
// new leader gives every worker a fresh lease.
func (o *Observations) silence(began, heard time.Time) time.Duration {
	last := o.Since
	for _, at := range []time.Time{began, heard} {
		if at.After(last) {
			last = at
		}
	}
	return o.since(last)
}
