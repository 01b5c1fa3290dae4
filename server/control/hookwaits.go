package control

import (
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/workers"
)

// lostHooks fails the hooks whose workers have been silent for a lease.
func (c *Deciding) lostHooks() {
	for i := range c.Dep.Hooks {
		h := &c.Dep.Hooks[i]
		if h.State != starling.HookRunning {
			continue
		}
		silent := c.Obs.silence(h.BeganAt, c.Obs.HookHeard[workers.HookKey(c.Dep.ID, h.Name())])
		if silent <= rpc.HookTTL {
			continue
		}
		reason := fmt.Sprintf("worker %s was silent for %s; the hook may have had effects, so it is not repeated: check them, and deploy again", h.Worker, silent.Truncate(time.Second))
		c.propose(raftfsm.TypeHookEnd, raftfsm.HookEnd{ID: c.Dep.ID, Hook: h.Name(), Lease: h.Lease, Failed: true, Reason: reason})
	}
}

// hooksEnded waits for the hooks of the step under way.
func (c *Deciding) hooksEnded() outcome {
	if !raftfsm.HooksAwaited(c.Dep) {
		return pass()
	}
	return c.awaitHooks()
}

// awaitHooks says which hooks a deployment waits for, and they for what.
func (c *Deciding) awaitHooks() outcome {
	var out []wait
	for i := range c.Dep.Hooks {
		h := &c.Dep.Hooks[i]
		w := wait{Kind: starling.WaitHook, Region: h.Region, Subject: h.Name(), Blocked: true}
		switch {
		case h.State == starling.HookRunning:
			w.Blocked, w.Text = false, fmt.Sprintf("hook %s runs on worker %s of region %s for %s, attempt %d", h.Name(), h.Worker, h.Region, c.ago(h.BeganAt), h.Attempt)
		case !raftfsm.HookReady(c.Dep, h):
			continue
		case h.Region == c.Dep.Home && c.Obs.Workers == 0:
			w.Text = fmt.Sprintf("hook %s waits for a worker: region %s has none", h.Name(), h.Region)
		case c.noHookWorker(h) != "":
			w.Text = fmt.Sprintf("hook %s waits, because %s", h.Name(), c.noHookWorker(h))
		default:
			broken := c.brokenWorkers(h.Region, nil)
			w.Blocked, w.Text = len(broken) > 0, fmt.Sprintf("hook %s waits for a worker of region %s: %s", h.Name(), h.Region, Named(broken, "none has taken it"))
		}
		out = append(out, w)
	}
	if len(out) == 0 {
		return waitFor(wait{Kind: starling.WaitHook, Text: "its hooks have not run yet"})
	}
	return waitFor(out...)
}
