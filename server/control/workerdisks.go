package control

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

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
	return r.Workers.broken(r.Conf.Region, now)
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

// obstacle describes the broken or missing workers that delay the deployment's build or hooks, or returns "".
func (c *Deciding) obstacle() string {
	all := append(c.brokenBuilders(), c.noBuilder())
	for i := range c.Dep.Hooks {
		if h := &c.Dep.Hooks[i]; raftfsm.HookReady(c.Dep, h) {
			all = append(all, c.brokenWorkers(h.Region, nil)...)
			all = append(all, c.noHookWorker(h))
		}
	}
	all = slices.DeleteFunc(all, func(s string) bool { return s == "" })
	slices.Sort(all)
	return Named(slices.Compact(all), "")
}

func (c *Deciding) workerRemedy() string {
	if slices.ContainsFunc(c.Obs.brokenWorkers, func(n starling.BrokenNode) bool { return n.Fault != starling.FaultDiskFull }) {
		return "repair it"
	}
	return "free up space there"
}
