package control

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// workerDiskValidFor ends the warning about a worker that no longer reports, as after a downgrade.
const workerDiskValidFor = time.Minute

// workerDisks holds the reports of the workers whose disks are full.
type workerDisks struct {
	mu   sync.Mutex
	full map[string]fullDisk // by worker, MaxLeaseAsks at most
}

type fullDisk struct {
	detail string
	at     time.Time
}

// RecordWorkerDisk records a worker's report. An empty detail means that its disk has room.
func (r *LeaderState) RecordWorkerDisk(worker, detail string, now time.Time) {
	b := &r.workerDisks
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.full, worker)
	if detail == "" || len(b.full) >= MaxLeaseAsks {
		return
	}
	if b.full == nil {
		b.full = map[string]fullDisk{}
	}
	b.full[worker] = fullDisk{starling.Clip(detail, MaxToldReasonBytes), now}
}

// WorkerWarnings lists the live workers that take no builds or hooks because their disks are full, by name.
func (r *LeaderState) WorkerWarnings(now time.Time) []starling.Warning {
	nodes, b := r.nodes(), &r.workerDisks
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.full, func(_ string, d fullDisk) bool { return now.Sub(d.at) > workerDiskValidFor })
	var out []starling.Warning
	for _, n := range nodes {
		if d, ok := b.full[n.Name]; ok && n.Alive {
			out = append(out, starling.Warning{
				Kind: starling.WarningWorkerFull, Region: r.Conf.Region, Subject: n.Name,
				Text: fmt.Sprintf("the disk of worker %s is too full for builds and hooks (%s)", n.Name, d.detail),
				Hint: "free up space on the disk of its data directory, or add a worker",
			})
		}
	}
	return out
}

// fullWorkers describes the full disks of a region's workers that signers accepts. signers may be nil.
func (c *Deciding) fullWorkers(region string, signers *starling.ProvenanceDemand) []string {
	warnings := c.Obs.fullWorkers
	if region != c.Dep.Home && c.Obs.dirs != nil {
		warnings = c.Obs.dirs.Warnings(c.Obs.Now)
	}
	var out []string
	for _, w := range warnings {
		if w.Kind == starling.WarningWorkerFull && w.Region == region && signers.Accepts(region+"/"+w.Subject) {
			out = append(out, w.Text)
		}
	}
	return out
}

// fullBuilders describes the full disks of the workers that could otherwise build the deployment now.
func (c *Deciding) fullBuilders() []string {
	if c.Dep.Phase != starling.PhaseQueued || !c.Dep.Artifact.IsZero() {
		return nil
	}
	return c.fullWorkers(c.Dep.Home, c.Dep.Spec.Deploy.Provenance)
}

// obstacle describes the full disks that delay the deployment's build or hooks, or returns "".
func (c *Deciding) obstacle() string {
	all := c.fullBuilders()
	for i := range c.Dep.Hooks {
		if h := &c.Dep.Hooks[i]; raftfsm.HookReady(c.Dep, h) {
			all = append(all, c.fullWorkers(h.Region, nil)...)
		}
	}
	slices.Sort(all)
	return Named(slices.Compact(all), "")
}
