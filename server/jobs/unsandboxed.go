package jobs

import (
	"sync"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/replica"
)

// unsandboxed is why workers build without a sandbox, by their names. They say so whenever
// they ask for a job, so a new leader knows it within one long poll.
type unsandboxed struct {
	mu  sync.Mutex
	why map[string]string
}

// record takes what a worker says; nothing: its builds have one, or it is of a version that does not tell.
func (u *unsandboxed) record(worker, why string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case why == "":
		delete(u.why, worker)
	case len(u.why) < control.MaxLeaseAsks || u.why[worker] != "":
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
