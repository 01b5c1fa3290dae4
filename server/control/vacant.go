package control

import (
	"fmt"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TakesAllText(running int) string {
	if running == 1 {
		return "the targets remove the app from the one machine that runs it"
	}
	return fmt.Sprintf("the targets remove the app from all %s that run it", CountMachines(running))
}

// takesAll returns how many machines run the app, if the deployment would leave it on none of them and
// nobody has said that it may; 0 otherwise, and while a region has not spoken. checkReach refuses most of
// these, but not what pushes submit, nor what it could not ask.
func (c *Deciding) takesAll() int {
	var all starling.Counts
	for _, p := range c.countedRegions() {
		r, ok := c.report(p.Name)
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

// VacantWithin is how long a deployment waits for a first machine that its targets choose, where none
// is known, alive or not: those of a new region may be on their way.
const VacantWithin = 10 * time.Second

// manned reports whether a machine is there to run the deployment's release, or none is wanted.
// The machines may all be in a skipped region.
func (t *tally) manned() bool {
	return t.counts.Target > 0 || t.skipped || t.dep.AllowEmpty && t.counts.Absent == 0
}

// vacant reports whether the machines of all regions are known, and the targets have chosen none
// of them for a while. Absent ones may come back: they are awaited until a deadline.
func (c *Deciding) vacant(t *tally) bool {
	empty := t.all && t.current && t.stragglers == 0 && t.counts.Target == 0 && t.counts.Absent == 0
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

// nobody says that no target is alive, and names some of those that are not there.
func (c *Deciding) nobody() []string {
	t := c.tally()
	switch n := &t.counts; {
	case !t.known || t.manned():
		return nil
	case n.Absent == 0:
		return []string{"its targets choose no machine"}
	default:
		return []string{fmt.Sprintf("none of the %s that it targets is alive: %s", CountMachines(n.Absent), absentText(n))}
	}
}

// absentText names the first of the absent machines and counts the others.
func absentText(n *starling.Counts) string {
	var names []string
	for _, m := range n.AbsentSamples {
		names = append(names, m.Region+"/"+m.Node)
	}
	text := strings.Join(names, ", ")
	if more := n.Absent - len(names); more > 0 && len(names) > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}
