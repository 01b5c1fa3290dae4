package server

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/artifacts"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/raftnode"
)

// maxGrantEntries is how many log entries that grant leases may be under way.
const maxGrantEntries = 4

// grantLoop grants leases to the workers in the queue until ctx ends.
func (t *term) grantLoop(ctx context.Context) error {
	queue := control.NewLeaseQueue()
	answered := make(chan []*control.LeaseWaiter, maxGrantEntries)
	granting := 0
	var grants sync.WaitGroup
	defer grants.Wait()
	for {
		v := t.s.cfg.FSM.View()
		var changed <-chan struct{}
		if granting < maxGrantEntries {
			if batch := queue.Take(v); len(batch) > 0 {
				granting++
				grants.Go(func() {
					t.grant(ctx, batch)
					answered <- batch
				})
				continue
			}
			if len(queue.Waiting) > 0 {
				changed = t.s.cfg.FSM.Changed(v.Index())
			}
		}
		select {
		case a := <-t.asks:
			queue.Add(a)
			for range len(t.asks) {
				queue.Add(<-t.asks)
			}
		case batch := <-answered:
			granting--
			queue.Done(batch)
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// grant proposes leases in one entry and gives everybody their answer.
func (t *term) grant(ctx context.Context, batch []*control.LeaseWaiter) {
	results, err := t.proposeLeases(ctx, batch)
	t.state.Grant(batch, results, err, t.now())
}

func (t *term) proposeLeases(ctx context.Context, batch []*control.LeaseWaiter) ([]raftfsm.Result, error) {
	cmds, err := control.LeaseCommands(batch, t.now())
	if err != nil {
		return nil, err
	}
	if err := t.state.Election.Supported(t.s.cfg.FSM.View(), t.now()); err != nil {
		return nil, fmt.Errorf("lease: %w", err)
	}
	results, err := t.s.commit(ctx, cmds...)
	if err == nil {
		err = t.state.Election.Supported(t.s.cfg.FSM.View(), t.now()) // committing may have taken long
	}
	switch {
	case err != nil && ctx.Err() != nil && !errors.Is(err, starling.ErrOutcomeUnknown):
		return nil, fmt.Errorf("lease: %w", errors.Join(starling.ErrNotLeader, err))
	case err != nil:
		return nil, fmt.Errorf("lease: %w", err)
	}
	return results, nil
}

// lease waits until wait ends, or only for a look if it is but once, for a job for a
// worker's slot; nil: there was none. A lease that is under way is seen through even if
// the wait ends.
func (t *term) lease(wait context.Context, worker string, req rpc.LeaseRequest, once bool) (*starling.Deployment, error) {
	warm := control.WarmthOf(req.Caches)
	for {
		a := control.NewLeaseWaiter(worker, req.Holding, once)
		a.Refs, a.Images, a.Warm = req.Refs, req.Images, warm
		select {
		case t.asks <- a:
		case <-wait.Done():
			return nil, nil
		}
		select {
		case got := <-a.Answered:
			if !got.Again {
				return got.Job, got.Err
			}
		case <-wait.Done():
			if a.Withdraw() {
				return nil, nil
			}
			got := <-a.Answered // as long as a proposal may take
			return got.Job, got.Err
		}
	}
}

// serveLease hands the next job to a worker as soon as there is one.
func (s *Server) serveLease(ctx context.Context, c *caller, req rpc.LeaseRequest) (rpc.LeaseResponse, error) {
	if req.Slot < 0 || req.Slot > 1023 || len(req.Holding) > raftfsm.MaxHolding {
		return rpc.LeaseResponse{}, starling.Invalidf("slot", "slot %d with %d jobs is out of bounds", req.Slot, len(req.Holding))
	}
	if len(req.Caches) > rpc.MaxBuildCaches {
		return rpc.LeaseResponse{}, starling.Invalidf("caches", "%d exceeds the limit of %d", len(req.Caches), rpc.MaxBuildCaches)
	}
	c.term.unsandboxed.hear(c.Name, req.Unsandboxed)
	s.hearCaches(c, req.Caches)
	wait := time.Duration(max(0, min(req.WaitMS, rpc.MaxWait.Milliseconds()))) * time.Millisecond
	ctx, cancel := s.whileLeading(ctx, c.term)
	defer cancel()
	if wait > 0 {
		var done context.CancelFunc
		ctx, done = context.WithTimeout(ctx, wait)
		defer done()
	}
	worker := fmt.Sprintf("%s/%d", c.Name, req.Slot)
	d, err := c.term.lease(ctx, worker, req, wait == 0)
	if err != nil {
		return rpc.LeaseResponse{}, err
	}
	var res rpc.LeaseResponse
	if d != nil {
		v := s.cfg.FSM.View()
		res.Job = jobOf(v, d)
		res.Job.Cache = c.term.state.CacheFor(&d.Spec)
		res.Job.Secrets = s.newestSecrets(d.App, d.Spec.JobSecretNames())
	}
	return res, nil
}

func jobOf(v raftfsm.View, d *starling.Deployment) *rpc.Job {
	since, running := "", starling.Digest{}
	if rel, ok := v.Release(d.App); ok {
		since, running = rel.SHA, rel.Artifact
	}
	sha, ref, key := d.SHA, d.Ref, d.Spec.BuildKey(d.SHA)
	if ref == sha { // see forceBuild
		ref = ""
	}
	if ref != "" { // the worker finds out the commit
		sha, key = "", ""
	}
	return &rpc.Job{
		Since: since, Running: running, Built: reusableBuilds(v, d),
		Deployment: d.ID, App: d.Spec, SHA: sha, Ref: ref, Image: d.Image, BuildKey: key, Told: toldBefore(v, d),
		Attempt: d.Attempt, Lease: d.Lease, Deadline: d.Deadline,
	}
}

func (s *Server) serveHeartbeat(_ context.Context, c *caller, req rpc.HeartbeatRequest) error {
	return c.term.state.Heartbeat(s.cfg.FSM.View(), c.Name, c.ID, req, c.term.now())
}

func (s *Server) serveJobLog(_ context.Context, c *caller, req rpc.LogRequest) (rpc.LogResponse, error) {
	if len(req.Data) > rpc.MaxLogPostBytes {
		return rpc.LogResponse{}, starling.Invalidf("data", "%d bytes exceed the limit of %d", len(req.Data), rpc.MaxLogPostBytes)
	}
	d, err := c.term.state.Leased(s.cfg.FSM.View(), c.Name, c.ID, req.Lease)
	if err != nil {
		return rpc.LogResponse{}, err
	}
	now := c.term.now()
	c.term.state.Builds.Beat(d.ID, d.Lease, now)
	return rpc.LogResponse{Next: c.term.state.Logs.Append(d.ID, starling.BuildSection(d.Attempt), d.Lease, req.Offset, req.Data, now)}, nil
}

func (s *Server) serveComplete(ctx context.Context, c *caller, req rpc.CompleteRequest) error {
	done, inForce, err := c.term.state.Complete(s.cfg.FSM.View(), c.Name, c.ID, req)
	if err != nil {
		return err
	}
	if inForce {
		if err := s.Artifacts.TakeAttestation(&done, req.Attestation); err != nil {
			return err
		}
		if err := s.checkBuilt(ctx, req.Artifact.Digest); err != nil {
			return err
		}
	}
	_, err = s.propose(ctx, "worker:"+c.Name, raftfsm.TypeJobComplete, done)
	if errors.Is(err, raftnode.ErrServerTooOld) && done.SHA != "" && done.Artifact.SHA != "" {
		done.SHA = "" // the record keeps the id of the tag, as it did before
		_, err = s.propose(ctx, "worker:"+c.Name, raftfsm.TypeJobComplete, done)
	}
	return err
}

// checkBuilt refuses a result whose manifest the caches lack: without it the artifact
// would be replicated until the deadline. While they cannot be asked the worker is to
// try again.
func (s *Server) checkBuilt(ctx context.Context, artifact starling.Digest) error {
	ctx, cancel := context.WithTimeout(ctx, artifacts.ManifestWithin)
	defer cancel()
	_, err := s.Artifacts.LocalManifest(ctx, artifact)
	switch {
	case errors.Is(err, starling.ErrNotFound):
		return starling.Invalidf("artifact.digest", "the region's caches do not have the manifest of %s", artifact)
	case errors.Is(err, starling.ErrCorrupt):
		return starling.Invalidf("artifact.digest", "%v", err)
	case err != nil:
		return fmt.Errorf("check the result: %w", errors.Join(starling.ErrUnavailable, err))
	}
	return nil
}

func (s *Server) serveFail(ctx context.Context, c *caller, req rpc.FailRequest) error {
	d, err := c.term.state.Leased(s.cfg.FSM.View(), c.Name, c.ID, req.Lease)
	if err != nil {
		return err
	}
	if req.Newer != "" {
		return s.cancelLate(ctx, d, req.Newer)
	}
	_, err = s.propose(ctx, "worker:"+c.Name, raftfsm.TypeJobFail, raftfsm.JobFail{
		ID: d.ID, Lease: req.Lease, Reason: starling.Clip(req.Reason, starling.MaxReasonBytes), Log: req.Log, Sandboxed: req.Sandboxed,
	})
	return err
}
