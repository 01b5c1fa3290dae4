package control

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/workers"
)

// whyIdleElsewhere names the regions with idle workers, and how a queued build's app can use them.
func (c *Deciding) whyIdleElsewhere() []string {
	idle := c.Obs.dirs.IdleWorkers(c.Obs.Now)
	if len(idle) == 0 || c.Dep.Spec.Deploy.Provenance.NamesSigners() {
		return nil
	}
	regions := slices.Sorted(maps.Keys(idle))
	slices.SortStableFunc(regions, func(a, b string) int { return cmp.Compare(idle[b], idle[a]) })
	var counts []string
	for _, name := range regions {
		counts = append(counts, fmt.Sprintf("%d in %s", idle[name], name))
	}
	return []string{fmt.Sprintf("Other regions have idle workers: %s. An app is built only in its home region. To change that region, "+
		"let the app's deployments end or run `starling cancel %s`, then run `starling app move %s %s` and deploy again.",
		Named(counts, ""), c.Dep.ID, c.Dep.App, regions[0])}
}

// WorkerWarnings lists the live workers that take no builds or hooks because their disks are full, by name.
func (r *LeaderState) WorkerWarnings(now time.Time) (out []starling.Warning) {
	for _, n := range r.brokenWorkers(now) {
		if n.Fault == starling.FaultDiskFull {
			out = append(out, starling.Warning{
				Kind: starling.WarningWorkerFull, Region: n.Region, Subject: n.Node, Text: brokenWorkerText(n),
				Hint: "free up space on the disk of its data directory, or add a worker",
			})
		}
	}
	return out
}

func (r *LeaderState) brokenWorkers(now time.Time) []starling.BrokenNode {
	return r.Workers.Broken(r.Conf.Region, now)
}

func brokenWorkerText(n starling.BrokenNode) string {
	if n.Fault == starling.FaultDiskFull {
		return fmt.Sprintf("the disk of worker %s is too full for builds and hooks (%s)", n.Node, n.Detail)
	}
	return fmt.Sprintf("on worker %s, %s (%s)", n.Node, n.Fault.Text(), n.Detail)
}

// brokenWorkers describes a region's broken workers that signers accepts. signers may be nil. Other regions report only full disks.
func (c *Deciding) brokenWorkers(region string, signers *starling.ProvenanceDemand) (out []string) {
	for _, n := range c.Obs.brokenWorkers {
		if n.Region == region && signers.Accepts(region+"/"+n.Node) {
			out = append(out, brokenWorkerText(n))
		}
	}
	if region != c.Dep.Home && c.Obs.dirs != nil {
		for _, w := range c.Obs.dirs.Warnings(c.Obs.Now) {
			if w.Kind == starling.WarningWorkerFull && w.Region == region {
				out = append(out, w.Text)
			}
		}
	}
	return out
}

// brokenBuilders describes the broken workers that could otherwise build the deployment now.
func (c *Deciding) brokenBuilders() []string {
	if c.Dep.Phase != starling.PhaseQueued || !c.Dep.Artifact.IsZero() {
		return nil
	}
	return c.brokenWorkers(c.Dep.Home, c.Dep.Spec.Deploy.Provenance)
}

// obstacleOf describes the broken or missing workers that delay a build or hooks, or returns "".
func obstacleOf(waits []starling.Wait) string {
	var all []string
	for _, w := range waits {
		if w.Blocked && (w.Kind == starling.WaitWorker || w.Kind == starling.WaitHook) {
			all = append(all, w.Text)
		}
	}
	return Named(all, "")
}

func (c *Deciding) workerRemedy() string {
	if slices.ContainsFunc(c.Obs.brokenWorkers, func(n starling.BrokenNode) bool { return n.Fault != starling.FaultDiskFull }) {
		return "repair it"
	}
	return "free up space there"
}

// noBuilder is NonePermitted for the deployment's build, if that is queued.
func (c *Deciding) noBuilder() string {
	if !needsWorker(c.Dep) {
		return ""
	}
	return c.Obs.workers.NonePermitted(c.View, workers.BuildJob(c.Dep))
}

// noHookWorker is NonePermitted for a hook. Only the workers of this region are known.
func (c *Deciding) noHookWorker(h *starling.HookRun) string {
	if h.Region != c.Dep.Home {
		return ""
	}
	return c.Obs.workers.NonePermitted(c.View, workers.Job{})
}
