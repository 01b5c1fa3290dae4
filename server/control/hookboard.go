package control

import (
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// HookBoard holds the heartbeats of hooks that run for deployments homed here, and which
// hooks are being granted. It lives in the leader's memory, for one term.
type HookBoard struct {
	*Heartbeats
	mu       sync.Mutex
	granting map[string]bool // by HookKey
}

func newHookBoard() *HookBoard {
	return &HookBoard{Heartbeats: newHeartbeats(), granting: map[string]bool{}}
}

// HookKey names a hook among those of all deployments.
func HookKey(id, hook string) string { return id + "/" + hook }

// Claim lets one at a time ask for a hook; false: another does.
func (b *HookBoard) Claim(key string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.granting[key] {
		return false
	}
	b.granting[key] = true
	return true
}

func (b *HookBoard) Release(key string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.granting, key)
}

// hookLeases lists the leases of the hooks that run.
func hookLeases(active []*starling.Deployment) iter.Seq2[string, uint64] {
	return func(yield func(string, uint64) bool) {
		for _, d := range active {
			for i := range d.Hooks {
				if h := &d.Hooks[i]; h.State == starling.HookRunning && !yield(HookKey(d.ID, h.Name()), h.Lease) {
					return
				}
			}
		}
	}
}

// lostHooks fails the hooks whose workers have been silent for a lease.
func (c *Deciding) lostHooks() {
	for i := range c.Dep.Hooks {
		h := &c.Dep.Hooks[i]
		if h.State != starling.HookRunning {
			continue
		}
		silent := c.Obs.silence(h.BeganAt, c.Obs.HookHeard[HookKey(c.Dep.ID, h.Name())])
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
