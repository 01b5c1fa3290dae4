package control

import (
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TakesAllText(running int) string {
	if running == 1 {
		return "the targets remove the app from the one machine that runs it"
	}
	return fmt.Sprintf("the targets remove the app from all %s that run it", CountMachines(running))
}

// takesAll returns the number of machines that run the app, if the deployment would remove it from all of them without
// AllowEmpty. It returns 0 otherwise, and until every region has reported. The server refuses most such deployments at
// submission, but not those from pushes, or when it could not query the regions.
func (c *Deciding) takesAll() int {
	var all starling.Counts
	for _, p := range c.countedRegions() {
		r, ok := c.fullReport(p.Name)
		if !ok {
			return 0
		}
		all = all.Add(r.Counts)
	}
	if c.Dep.AllowEmpty || all.Joining < all.Target {
		return 0
	}
	return all.Leaving.Target
}

// VacantWithin is how long a deployment waits if its targets match no known machine, alive or not. A new region's
// machines may still be joining.
const VacantWithin = 10 * time.Second

// manned reports whether the deployment has a live target or needs none. Its targets may all be in a skipped region.
func (t *tally) manned() bool {
	return t.counts.Target > 0 || t.skipped || t.dep.AllowEmpty && t.counts.Absent == 0
}

// vacant reports whether all regions' machines are known and none has matched the targets for VacantWithin. Absent
// targets may return, so they are awaited until a deadline instead.
func (c *Deciding) vacant(t *tally) bool {
	empty := t.all && t.current && t.stragglers == 0 && t.counts.Target+t.counts.Absent+t.counts.Broken == 0
	unknown := t.silent > 0 && !c.Dep.GateOpen() // the targets may all be in the regions that the gate waits for
	if !empty || unknown || t.skipped || c.Dep.AllowEmpty || c.Dep.Paused {
		delete(c.decider.empty, c.Dep.ID)
		return false
	}
	since, ok := c.decider.empty[c.Dep.ID]
	if !ok {
		since = c.Obs.Now
		c.decider.empty[c.Dep.ID] = since
	}
	return c.Obs.Now.Sub(since) >= VacantWithin
}

func (c *Deciding) vacantReason() string {
	if c.Dep.RollbackOf != "" && c.Dep.Spec.Deploy.Targets != "" {
		return fmt.Sprintf("no machine in %s matches the targets (`%s`), and a rollback does not restore targets: apply different targets and deploy",
			regionsText(c.Dep.Regions), c.Dep.Spec.Deploy.Targets)
	}
	if c.Dep.Spec.Deploy.Targets == "" {
		return fmt.Sprintf("there is no machine in %s that can be deployed to: `starling node status` lists them", regionsText(c.Dep.Regions))
	}
	return fmt.Sprintf("no machine in %s matches the targets (`%s`): correct deploy.targets; `starling plan %s` shows what it chooses",
		regionsText(c.Dep.Regions), c.Dep.Spec.Deploy.Targets, c.Dep.App)
}

func regionsText(all []starling.Placing) string {
	names := make([]string, len(all))
	for i, p := range all {
		names[i] = p.Name
	}
	return Named(names, "any region")
}

func (c *Deciding) hasTargets() outcome {
	if c.found.vacant {
		return fail(ending{reason: c.vacantReason()})
	}
	return pass()
}

func (c *Deciding) keepsAMachine() outcome {
	if t := c.sum(); t.staged() && t.manned() && c.takesAll() > 0 {
		return fail(ending{reason: TakesAllText(c.takesAll()) + ": use `starling deploy --stop-all` if that is intended"})
	}
	return pass()
}

func (c *Deciding) hasLiveTarget() outcome {
	if t := c.sum(); t.manned() || !t.known && !t.current { // the regions are awaited first
		return pass()
	}
	return c.awaitLiveTarget()
}

// awaitLiveTarget names some of the absent targets.
func (c *Deciding) awaitLiveTarget() outcome {
	w := wait{Kind: starling.WaitMachines, Blocked: c.sum().current}
	switch n := &c.sum().counts; {
	case n.Broken > 0:
		w.Text = "none of the machines that it targets works"
	case n.Absent == 0:
		w.Text = "its targets choose no machine"
	default:
		w.Text = fmt.Sprintf("none of the %s that it targets is alive: %s", CountMachines(n.Absent), n.AbsentNames())
	}
	return waitFor(w)
}
