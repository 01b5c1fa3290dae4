package jobs

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/workers"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/route"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

const (
	hookLookEvery  = 200 * time.Millisecond // while a worker waits
	hookRetryAfter = 2 * time.Second        // when a home could not be asked
	hookSlot       = "/hook"                // after the worker's name, as a slot of builds is
)

// serveHookLease hands a hook of this region to one of its workers, as soon as there is one
// whose artifact the region's caches hold.
//
// Hooks that run once run on workers rather than on one of the machines: a worker has the
// sandbox, the lease and the live log already, while a machine reaches the leader only through
// its cell, which merges what it says. The deployment's home grants all leases, so that their
// tokens have one order; this leader asks there, since workers reach no other region.
func (s *Service) serveHookLease(ctx context.Context, c *rpcapi.Caller, req rpc.HookLeaseRequest) (rpc.HookLeaseResponse, error) {
	c.Term.State.Workers.AskedForHook(c.Name, c.Term.Now())
	wait, cancel := c.Term.Within(ctx)
	defer cancel()
	wait, done := context.WithTimeout(wait, time.Duration(max(0, min(req.WaitMS, rpc.MaxWait.Milliseconds())))*time.Millisecond)
	defer done()
	for {
		v := s.replica.View()
		job, asked := s.takeHook(ctx, c, v)
		if job != nil {
			return rpc.HookLeaseResponse{Job: job}, nil
		}
		var again <-chan time.Time
		if asked {
			again = time.After(hookRetryAfter)
		}
		select {
		case <-s.replica.FSM.Changed(v.Index()):
		case <-again:
		case <-wait.Done():
			return rpc.HookLeaseResponse{}, nil
		}
		if retry.Sleep(wait, hookLookEvery) != nil {
			return rpc.HookLeaseResponse{}, nil
		}
	}
}

// takeHook tries to have a hook granted to a worker of this region. asked: there are some,
// and the home gave none.
func (s *Service) takeHook(ctx context.Context, c *rpcapi.Caller, v raftfsm.View) (job *rpc.HookJob, asked bool) {
	for _, waiting := range v.HooksWaiting(s.replica.Region, c.Name+hookSlot) {
		d, hook := waiting.Deployment, waiting.Run.Name()
		key := workers.HookKey(d.ID, hook)
		if c.Term.State.Workers.Excludes(v, c.Name, workers.Job{Key: key}, c.Term.Now()) {
			asked = true
			continue
		}
		if !v.Placed(d.Artifact) || !c.Term.State.Hooks.BeginGrant(key) {
			continue
		}
		asked = true
		job, err := s.askForHook(ctx, c, d, rpc.HookGrantRequest{Hook: hook, Worker: c.Name, Acknowledges: true})
		c.Term.State.Hooks.EndGrant(key)
		if err == nil {
			return job, true
		}
		if !errors.Is(err, starling.ErrConflict) && ctx.Err() == nil {
			s.replica.Logger.Warn("cannot lease a hook", "deployment", d.ID, "hook", hook, "home", d.Home, "err", err)
		}
	}
	return nil, asked
}

func (s *Service) askForHook(ctx context.Context, c *rpcapi.Caller, d *starling.Deployment, req rpc.HookGrantRequest) (*rpc.HookJob, error) {
	if d.Home == s.replica.Region {
		return s.grantHook(ctx, c.Term, d.ID, s.replica.Region, req)
	}
	res, err := route.Call(ctx, s.replica.Router, d.Home, rpc.RouteHookGrant.WithID(d.ID), req)
	return res.Job, err
}

// serveHookGrant leases a hook to a worker of the region that asks.
func (s *Service) serveHookGrant(ctx context.Context, c *rpcapi.Caller, req rpc.HookGrantRequest) (rpc.HookLeaseResponse, error) {
	if err := starling.CheckName("worker", req.Worker); err != nil {
		return rpc.HookLeaseResponse{}, err
	}
	job, err := s.grantHook(ctx, c.Term, c.ID, c.Region, req)
	if err != nil {
		return rpc.HookLeaseResponse{}, err
	}
	return rpc.HookLeaseResponse{Job: job}, nil
}

// grantHook commits the lease of a hook of a deployment homed here.
func (s *Service) grantHook(ctx context.Context, t *replica.Term, id, region string, req rpc.HookGrantRequest) (*rpc.HookJob, error) {
	hook, worker := req.Hook, req.Worker
	if err := t.State.Election.Supported(s.replica.View(), t.Now()); err != nil {
		return nil, fmt.Errorf("hook: %w", err)
	}
	if d, ok := s.replica.View().Deployment(id); ok {
		if h := d.Hook(hook); h != nil && h.State == starling.HookRunning { // its worker has restarted; the lease will expire
			return nil, fmt.Errorf("hook %s of deployment %s may already have run: %w", hook, id, starling.ErrConflict)
		}
	}
	res, err := s.replica.Propose(ctx, "worker:"+worker, raftfsm.TypeHookLease, raftfsm.HookLease{ID: id, Hook: hook, Region: region, Worker: worker + hookSlot})
	if err == nil {
		err = t.State.Election.Supported(s.replica.View(), t.Now()) // committing may have taken long
	}
	if err != nil {
		return nil, err
	}
	d := res.Deployment
	h := d.Hook(hook)
	if h == nil {
		return nil, fmt.Errorf("hook %s of deployment %s: %w", hook, id, starling.ErrNotFound)
	}
	t.State.Hooks.Beat(workers.HookKey(id, hook), h.Lease, t.Now())
	if h.Attempt == 1 {
		t.State.Hooks.Offer(workers.HookKey(id, hook), h.Lease, t.Now())
	}
	spec, secrets := hookSpec(d.Spec, h)
	job := &rpc.HookJob{Deployment: d.ID, App: spec, SHA: d.SHA, Artifact: d.Artifact, RollbackOf: s.rollbackOf(d), Run: *h, Deadline: d.Deadline, Now: t.Now()}
	job.Secrets = s.cfg.Secrets.Newest(d.App, secrets)
	return job, nil
}

// elsewhere says whether a call about a hook is to be passed on to another region, having
// checked that the caller may make it: a worker of this region, or a server of another
// one, which speaks for a worker of its own.
func (s *Service) elsewhere(c *rpcapi.Caller, id string, call *rpc.HookCall) (home string, err error) {
	d, ok := s.replica.View().Deployment(id)
	foreign := c.Region != s.replica.Region
	switch {
	case !foreign && !c.Has(starling.RoleWorker), foreign && !c.Has(starling.RoleServer):
		return "", fmt.Errorf("%s may not run hooks here: %w", c, starling.ErrForbidden)
	case !ok:
		return "", fmt.Errorf("deployment %.80q: %w", id, starling.ErrNotFound)
	case foreign && d.Home != s.replica.Region:
		return "", fmt.Errorf("the home region of deployment %s is %s: %w", id, d.Home, starling.ErrFenced)
	}
	if !foreign {
		call.Worker = c.Name
	}
	if d.Home != s.replica.Region {
		return d.Home, nil
	}
	return "", nil
}

// leasedHook returns a hook that runs, for a deployment homed here, under the lease that
// its worker names, or ErrFenced if that is over.
func (s *Service) leasedHook(c *rpcapi.Caller, id string, call rpc.HookCall) (*starling.HookRun, error) {
	if c.Term.State.Hooks.Revoked(workers.HookKey(id, call.Hook), call.Lease) {
		return nil, fmt.Errorf("lease %d on hook %s of deployment %s was acknowledged too late: %w", call.Lease, call.Hook, id, starling.ErrFenced)
	}
	d, ok := s.replica.View().Deployment(id)
	if !ok {
		return nil, fmt.Errorf("deployment %.80q: %w", id, starling.ErrNotFound)
	}
	switch h := d.Hook(call.Hook); {
	case h == nil:
		return nil, fmt.Errorf("hook %.80q of deployment %s: %w", call.Hook, id, starling.ErrFenced)
	case h.State != starling.HookRunning || call.Lease == 0 || h.Lease != call.Lease:
		return nil, fmt.Errorf("lease %d on hook %s of deployment %s has ended: the hook is %s: %w", call.Lease, call.Hook, id, h.State, starling.ErrFenced)
	case h.Region != c.Region || strings.TrimSuffix(h.Worker, hookSlot) != call.Worker:
		return nil, fmt.Errorf("hook %s is leased to %s of region %s: %w", call.Hook, h.Worker, h.Region, starling.ErrForbidden)
	default:
		return h, nil
	}
}

func (s *Service) serveHookHeartbeat(ctx context.Context, c *rpcapi.Caller, req rpc.HookCall) error {
	id := c.ID
	home, err := s.elsewhere(c, id, &req)
	if err != nil {
		return err
	}
	if home != "" {
		_, err = route.Call(ctx, s.replica.Router, home, rpc.RouteHookHeartbeat.WithID(id), req)
	} else if _, err = s.leasedHook(c, id, req); err == nil {
		c.Term.State.Hooks.Beat(workers.HookKey(id, req.Hook), req.Lease, c.Term.Now())
		_, err = s.leasedHook(c, id, req) // success lets the command start, and the lease may have been revoked just before the beat
	}
	return err
}

func (s *Service) serveHookLog(ctx context.Context, c *rpcapi.Caller, req rpc.HookLogRequest) (rpc.LogResponse, error) {
	if len(req.Data) > rpc.MaxLogPostBytes {
		return rpc.LogResponse{}, starling.Invalidf("data", "%d bytes exceed the limit of %d", len(req.Data), rpc.MaxLogPostBytes)
	}
	id := c.ID
	home, err := s.elsewhere(c, id, &req.HookCall)
	if err != nil {
		return rpc.LogResponse{}, err
	}
	if home != "" {
		return route.Call(ctx, s.replica.Router, home, rpc.RouteHookLog.WithID(id), req)
	}
	h, err := s.leasedHook(c, id, req.HookCall)
	if err != nil {
		return rpc.LogResponse{}, err
	}
	now, key := c.Term.Now(), workers.HookKey(id, req.Hook)
	c.Term.State.Hooks.Beat(key, req.Lease, now)
	return rpc.LogResponse{Next: c.Term.State.Logs.Append(id, starling.HookSection(req.Hook, h.Attempt), req.Lease, req.Offset, req.Data, now)}, nil
}

func (s *Service) serveHookEnd(ctx context.Context, c *rpcapi.Caller, req rpc.HookEndRequest) error {
	if len(req.Output) > 2*starling.MaxHookLogBytes {
		return starling.Invalidf("output", "%d bytes exceed the limit of %d", len(req.Output), 2*starling.MaxHookLogBytes)
	}
	id := c.ID
	home, err := s.elsewhere(c, id, &req.HookCall)
	if err == nil && req.Retry != nil && c.Region == s.replica.Region {
		s.judgeHookRetry(c, &req)
	}
	switch {
	case err != nil:
		return err
	case home != "":
		_, err = route.Call(ctx, s.replica.Router, home, rpc.RouteHookEnd.WithID(id), req)
	default:
		err = s.endHook(ctx, c, id, &req)
	}
	return err
}

// judgeHookRetry records the failure of a worker of this region, and clears req.Retry if another attempt cannot help.
func (s *Service) judgeHookRetry(c *rpcapi.Caller, req *rpc.HookEndRequest) {
	if d, ok := s.replica.View().Deployment(c.ID); !ok || d.Hook(req.Hook) == nil {
		return
	}
	if !c.Term.State.Workers.Failed(s.replica.View(), c.Name, workers.Job{Key: workers.HookKey(c.ID, req.Hook)}, *req.Retry, c.Term.Now()) {
		req.Retry = nil
	}
}

// endHook keeps a hook's output in the caches and commits its end. What the state machine
// must judge, a retry or a lease that is over, is left to it.
func (s *Service) endHook(ctx context.Context, c *rpcapi.Caller, id string, req *rpc.HookEndRequest) error {
	end := raftfsm.HookEnd{
		ID: id, Hook: req.Hook, Lease: req.Lease, Failed: req.Failed,
		Reason: starling.Clip(req.Reason, starling.MaxReasonBytes-200), Sandboxed: req.Sandboxed,
	}
	h, err := s.leasedHook(c, id, req.HookCall)
	if err == nil && req.Retry != nil && h.Attempt < starling.MaxHookAttempts {
		_, err = s.replica.Propose(ctx, "worker:"+req.Worker, raftfsm.TypeHookRequeue, raftfsm.HookRequeue{
			ID: id, Hook: req.Hook, Lease: req.Lease, Reason: retryReason(req.Worker, req.Reason),
		})
		return err
	}
	if err != nil && req.Retry != nil { // the hook is being requeued already
		return err
	}
	if err != nil && !errors.Is(err, starling.ErrFenced) {
		return err
	}
	if err == nil {
		if text := req.Output; len(text) > 0 {
			digest := starling.DigestOf(text)
			if perr := s.cfg.Blobs.Put(ctx, digest, text); perr != nil {
				s.replica.Logger.Warn("cannot store a hook's output", "deployment", id, "hook", req.Hook, "err", perr)
			} else {
				end.Log, end.LogBytes = digest, int64(len(text))
				end.LogTimes = c.Term.State.Logs.Times(id, starling.HookSection(req.Hook, h.Attempt))
			}
		}
	}
	if _, err := s.replica.Propose(ctx, "worker:"+req.Worker, raftfsm.TypeHookEnd, end); err != nil {
		return err
	}
	c.Term.Poke()
	return nil
}
