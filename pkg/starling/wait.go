package starling

import (
	"slices"
	"strings"
	"time"
)

// Wait is a condition that a deployment does not meet yet. The leader of its home decides by these values, and every screen shows them.
type Wait struct {
	Kind    string    `json:"kind" doc:"paused, deployment, queue, worker, build, region, gate, upgrade, machines, broken, approval, hook, bake, metric or freeze; later releases may add values"`
	Text    string    `json:"text" doc:"For people"`
	Detail  string    `json:"detail,omitempty" doc:"What awaited machines report, such as a health check that fails"`
	Region  string    `json:"region,omitempty"`
	Subject string    `json:"subject,omitempty" doc:"The other deployment, the worker, the hook, the metric or the freeze"`
	Done    int       `json:"done,omitempty"`
	Total   int       `json:"total,omitempty" doc:"Chunks or machines that are awaited, of which done are there"`
	Until   time.Time `json:"until,omitzero" doc:"When it ends by itself, if that is known"`
	Command string    `json:"command,omitempty" doc:"What a person can run to end it"`
	Blocked bool      `json:"blocked,omitempty" doc:"It is no work in progress: it needs a person, a repair or the end of a freeze"`
	Later   bool      `json:"later,omitempty" doc:"It does not hold the present step, but will hold a later one if it lasts"`
}

// The kinds of Wait and PlanWait.
const (
	WaitPaused     = "paused"
	WaitDeployment = "deployment" // another of the same app goes first
	WaitQueue      = "queue"      // all workers are busy
	WaitWorker     = "worker"     // no worker can build it
	WaitBuild      = "build"
	WaitRegion     = "region"   // a region has not reported
	WaitGate       = "gate"     // until enough regions hold the artifact
	WaitUpgrade    = "upgrade"  // of servers, caches and workers
	WaitMachines   = "machines" // that stage, start or stop the release
	WaitBroken     = "broken"   // too many machines are broken
	WaitApproval   = "approval"
	WaitHook       = "hook"
	WaitBake       = "bake"
	WaitMetric     = "metric"
	WaitFreeze     = "freeze"
)

// String is Text, with the command that ends the wait.
func (w Wait) String() string {
	if w.Command == "" {
		return w.Text
	}
	return w.Text + " (`" + w.Command + "`)"
}

// FindWait returns the first wait of a kind, or the zero value.
func FindWait(waits []Wait, kind string) Wait {
	if i := slices.IndexFunc(waits, func(w Wait) bool { return w.Kind == kind }); i >= 0 {
		return waits[i]
	}
	return Wait{}
}

// hold describes the waits that block d. Pauses and approvals are in the record, so a server that is not the leader knows them too.
func (d *Deployment) hold() string {
	var all []string
	switch {
	case d.Phase.Terminal():
		return ""
	case d.Paused:
		all = append(all, "paused until you run `starling resume "+d.ID+"`")
	case d.Phase == PhaseAwaitingApproval:
		all = append(all, "waits for `starling approve "+d.ID+"`")
	}
	for _, w := range d.Waits {
		if w.Blocked && w.Kind != WaitPaused && w.Kind != WaitApproval {
			all = append(all, w.Text)
		}
	}
	return strings.Join(all, "; ")
}
