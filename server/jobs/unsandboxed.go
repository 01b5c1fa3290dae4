package jobs

import (
	"sync"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/workers"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// unsandboxed maps worker names to the reason why they build without a sandbox. Workers report it with every job
// request, so a new leader has it within one long poll.
type unsandboxed struct {
	mu  sync.Mutex
	why map[string]string
}

// record stores a worker's reason. An empty one means that the worker has a sandbox.
func (u *unsandboxed) record(worker, why string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case why == "":
		delete(u.why, worker)
	case len(u.why) < workers.MaxLeaseAsks || u.why[worker] != "":
		if u.why == nil {
			u.why = map[string]string{}
		}
		u.why[worker] = starling.Clip(why, starling.MaxReasonBytes/2)
	}
}

// AnnotateWorker adds to a worker's problem why its builds have no sandbox.
func (s *Service) AnnotateWorker(t *replica.Term, n *starling.NodeStatus) {
	u := &stateOf(t).unsandboxed
	u.mu.Lock()
	why := u.why[n.Name]
	u.mu.Unlock()
	if why == "" || !n.Has(starling.RoleWorker) {
		return
	}
	problem := "builds run without a sandbox: " + why
	if n.Problem != "" {
		problem += "; " + n.Problem
	}
	n.Problem = starling.Clip(problem, starling.MaxReasonBytes)
}
