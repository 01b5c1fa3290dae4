package jobs

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/artifacts"
	"github.com/starlingdeploy/starling/server/control/workers"
	"github.com/starlingdeploy/starling/server/deploy"
	"github.com/starlingdeploy/starling/server/pushes"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// maxGrantEntries is how many log entries that grant leases may be under way.
const maxGrantEntries = 4

// exclusionCheckEvery is how often excluded workers are reconsidered, since time and their reports do not change the state.
const exclusionCheckEvery = time.Second

// GrantLoop grants leases to the workers in the queue until ctx ends.
func (s *Service) GrantLoop(ctx context.Context, t *replica.Term) error {
	queue := workers.NewLeaseQueue()
	answered := make(chan []*workers.LeaseWaiter, maxGrantEntries)
	granting := 0
	var grants sync.WaitGroup
	defer grants.Wait()
	for {
		v := s.replica.View()
		var changed <-chan struct{}
		var recheck <-chan time.Time
		if queue.Follow(&t.State.Workers, &t.State.Line, v, t.Now()); queue.Excludes != nil {
			recheck = time.After(exclusionCheckEvery)
		}
		if granting < maxGrantEntries {
			if batch := queue.Take(v); len(batch) > 0 {
				granting++
				grants.Go(func() {
					s.grant(ctx, t, batch)
					answered <- batch
				})
				continue
			}
			if len(queue.Waiting) > 0 {
				changed = s.replica.FSM.Changed(v.Index())
			}
		}
		t.State.IdleSlots.Store(queue.IdleSlots())
		select {
		case a := <-stateOf(t).asks:
			queue.Add(a)
			for range len(stateOf(t).asks) {
				queue.Add(<-stateOf(t).asks)
			}
		case batch := <-answered:
			granting--
			queue.Done(batch)
		case <-changed:
		case <-recheck:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// grant proposes leases in one entry and gives everybody their answer.
func (s *Service) grant(ctx context.Context, t *replica.Term, batch []*workers.LeaseWaiter) {
	results, err := s.proposeLeases(ctx, t, batch)
	t.State.Grant(batch, results, err, t.Now())
}

func (s *Service) proposeLeases(ctx context.Context, t *replica.Term, batch []*workers.LeaseWaiter) ([]raftfsm.Result, error) {
	cmds, err := workers.LeaseCommands(batch, t.Now())
	if err != nil {
		return nil, err
	}
	if err := t.State.Election.Supported(s.replica.View(), t.Now()); err != nil {
		return nil, fmt.Errorf("lease: %w", err)
	}
	results, err := s.replica.Commit(ctx, cmds...)
	if err == nil {
		err = t.State.Election.Supported(s.replica.View(), t.Now()) // committing may have taken long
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
func (s *Service) lease(wait context.Context, t *replica.Term, worker string, req rpc.LeaseRequest, once bool) (*starling.Deployment, error) {
	warm := workers.WarmthOf(req.Caches)
	for {
		a := workers.NewLeaseWaiter(worker, req.Holding, once)
		a.Warm = warm
		select {
		case stateOf(t).asks <- a:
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
func (s *Service) serveLease(ctx context.Context, c *rpcapi.Caller, req rpc.LeaseRequest) (rpc.LeaseResponse, error) {
	if req.Slot < 0 || req.Slot > 1023 || len(req.Holding) > raftfsm.MaxHolding {
		return rpc.LeaseResponse{}, starling.Invalidf("slot", "slot %d with %d jobs is out of bounds", req.Slot, len(req.Holding))
	}
	if len(req.Caches) > rpc.MaxBuildCaches {
		return rpc.LeaseResponse{}, starling.Invalidf("caches", "%d exceeds the limit of %d", len(req.Caches), rpc.MaxBuildCaches)
	}
	stateOf(c.Term).unsandboxed.record(c.Name, req.Unsandboxed)
	c.Term.State.Workers.Asked(c.Name, c.Term.Now())
	c.Term.State.Workers.SetDockerfileSupport(c.Name, req.Dockerfiles)
	s.recordBuildCaches(c, req.Caches)
	wait := time.Duration(max(0, min(req.WaitMS, rpc.MaxWait.Milliseconds()))) * time.Millisecond
	ctx, cancel := c.Term.Within(ctx)
	defer cancel()
	waiting := ctx
	if wait > 0 {
		var done context.CancelFunc
		waiting, done = context.WithTimeout(ctx, wait)
		defer done()
	}
	worker := fmt.Sprintf("%s/%d", c.Name, req.Slot)
	d, err := s.lease(waiting, c.Term, worker, req, wait == 0)
	if err != nil {
		return rpc.LeaseResponse{}, err
	}
	var res rpc.LeaseResponse
	if d != nil {
		v := s.replica.View()
		res.Job = JobOf(v, d)
		if d.Spec.Deploy.Container != nil { // before the offer, whose time this would use up
			res.Job.ImageForm, res.Job.RunningImage = s.cfg.ImageForm(ctx, c.Term), s.cfg.RunningImage(v, &d.Spec)
		}
		if now := c.Term.Now(); d.Attempt == 1 && c.Term.State.Workers.HasOther(v, c.Name, workers.BuildJob(d), now) {
			c.Term.State.Builds.Offer(d.ID, d.Lease, now)
		}
		res.Job.Now = c.Term.Now()
		if res.Job.Pushed {
			res.Job.Pin = s.cfg.Pushes.Pin(v, &d.Spec, d.ID)
		}
		res.Job.Cache = c.Term.State.BuildCaches.Newest(&d.Spec)
		res.Job.Secrets = s.cfg.Secrets.Newest(d.App, d.Spec.JobSecretNames())
		if res.Job.App.Source.Git, err = s.cfg.Secrets.SourceURL(&d.Spec); err != nil { // the build then fails at the git host
			s.replica.Logger.Error("cannot unseal the source's credentials for a worker", "app", d.App, "err", err)
		}
	}
	return res, nil
}

func JobOf(v raftfsm.View, d *starling.Deployment) *rpc.Job {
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
		Since: since, Running: running, Built: deploy.ReusableBuilds(v, d), Artifacts: deploy.EarlierArtifacts(v, d.App), Pushed: pushes.IsPush(d),
		Deployment: d.ID, App: d.Spec, SHA: sha, Ref: ref, Image: d.Image, BuildKey: key, Told: pushes.EarlierCommits(v, d),
		Attempt: d.Attempt, Lease: d.Lease, Deadline: d.Deadline, BuildOnly: d.IsBuild(),
		Rebuild: d.Rebuild && d.RollbackOf == "", // cached layers bring a rollback closest to the lost release
	}
}

func (s *Service) serveHeartbeat(_ context.Context, c *rpcapi.Caller, req rpc.HeartbeatRequest) error {
	return c.Term.State.Heartbeat(s.replica.View(), c.Name, c.ID, req, c.Term.Now())
}

func (s *Service) serveJobLog(_ context.Context, c *rpcapi.Caller, req rpc.LogRequest) (rpc.LogResponse, error) {
	if len(req.Data) > rpc.MaxLogPostBytes {
		return rpc.LogResponse{}, starling.Invalidf("data", "%d bytes exceed the limit of %d", len(req.Data), rpc.MaxLogPostBytes)
	}
	d, err := c.Term.State.Leased(s.replica.View(), c.Name, c.ID, req.Lease)
	if err != nil {
		return rpc.LogResponse{}, err
	}
	now := c.Term.Now()
	c.Term.State.Builds.Beat(d.ID, d.Lease, now)
	return rpc.LogResponse{Next: c.Term.State.Logs.Append(d.ID, starling.BuildSection(d.Attempt), d.Lease, req.Offset, req.Data, now)}, nil
}

func (s *Service) serveComplete(ctx context.Context, c *rpcapi.Caller, req rpc.CompleteRequest) error {
	done, inForce, err := c.Term.State.Complete(s.replica.View(), c.Name, c.ID, req)
	if err != nil {
		return err
	}
	if inForce {
		if err := s.cfg.Artifacts.TakeAttestation(&done, req.Attestation); err != nil {
			return err
		}
		if err := s.checkBuilt(ctx, req.Artifact.Digest); err != nil {
			return err
		}
		c.Term.State.Workers.Built(c.Name, c.ID, c.Term.Now())
	}
	_, err = s.replica.Propose(ctx, "worker:"+c.Name, raftfsm.TypeJobComplete, done)
	return err
}

// checkBuilt refuses a result whose manifest the caches lack: without it the artifact
// would be replicated until the deadline. While they cannot be asked the worker is to
// try again.
func (s *Service) checkBuilt(ctx context.Context, artifact starling.Digest) error {
	ctx, cancel := context.WithTimeout(ctx, artifacts.ManifestWithin)
	defer cancel()
	_, err := s.cfg.Artifacts.LocalManifest(ctx, artifact)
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

func (s *Service) serveFail(ctx context.Context, c *rpcapi.Caller, req rpc.FailRequest) error {
	d, err := c.Term.State.Leased(s.replica.View(), c.Name, c.ID, req.Lease)
	if err != nil {
		return err
	}
	if req.Newer != "" {
		return s.cfg.Pushes.CancelLate(ctx, d, req.Newer)
	}
	if req.Unrelated {
		return s.cfg.Pushes.CancelUnrelated(ctx, d)
	}
	retry := req.Retry != nil && c.Term.State.Workers.Failed(s.replica.View(), c.Name, workers.BuildJob(d), *req.Retry, c.Term.Now())
	if retry && d.Attempt < starling.MaxBuildAttempts {
		_, err = s.replica.Propose(ctx, "worker:"+c.Name, raftfsm.TypeJobRequeue, raftfsm.JobRequeue{ID: d.ID, Lease: req.Lease, Reason: retryReason(c.Name, req.Reason)})
		return err
	}
	_, err = s.replica.Propose(ctx, "worker:"+c.Name, raftfsm.TypeJobFail, raftfsm.JobFail{
		ID: d.ID, Lease: req.Lease, Reason: starling.Clip(req.Reason, starling.MaxReasonBytes), Log: req.Log, Sandboxed: req.Sandboxed,
		LogTimes: c.Term.State.Logs.Times(d.ID, starling.BuildSection(d.Attempt)),
	})
	return err
}

func retryReason(worker, failure string) string {
	first, _, _ := strings.Cut(failure, "\n")
	return starling.Clip(fmt.Sprintf("worker %s could not run it: %s", worker, first), starling.MaxReasonBytes)
}
