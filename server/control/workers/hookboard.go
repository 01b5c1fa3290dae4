package workers

import (
	"iter"
	"sync"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// HookBoard holds the heartbeats of hooks that run for deployments homed here, and which
// hooks are being granted. It lives in the leader's memory, for one term.
type HookBoard struct {
	*Heartbeats
	mu       sync.Mutex
	granting map[string]bool // by HookKey
}

// NewHookBoard returns an empty board.
func NewHookBoard() *HookBoard {
	return &HookBoard{Heartbeats: NewHeartbeats(), granting: map[string]bool{}}
}

// HookKey names a hook among those of all deployments.
func HookKey(id, hook string) string { return id + "/" + hook }

// BeginGrant lets one at a time ask for a hook; false: another does.
func (b *HookBoard) BeginGrant(key string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.granting[key] {
		return false
	}
	b.granting[key] = true
	return true
}

// EndGrant follows a successful BeginGrant, whether or not the hook was leased.
func (b *HookBoard) EndGrant(key string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.granting, key)
}

// HookLeases lists the leases of the hooks that run.
func HookLeases(active []*starling.Deployment) iter.Seq2[string, uint64] {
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
