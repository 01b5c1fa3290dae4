package control

import (
	"fmt"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// exclusion returns the verdict on the broken machines of all regions.
func (c *Deciding) exclusion() blame.Exclusion {
	if c.verdict == nil {
		var reports []Report
		for _, p := range c.Dep.AffectedRegions() {
			if r, ok := c.fullReport(p.Name); ok {
				reports = append(reports, r)
			}
		}
		c.verdict = new(c.judgeFaults(reports...))
	}
	return *c.verdict
}

func (c *Deciding) judgeFaults(reports ...Report) blame.Exclusion {
	var fleet blame.Fleet
	for _, r := range reports {
		n := &r.Counts
		fleet.Machines += n.Target + n.Leaving.Target
		fleet.Due += n.Due + n.Leaving.Due
		fleet.Failed += n.Failed + n.Leaving.Failed
		fleet.Groups = append(fleet.Groups, r.Faults...)
	}
	if len(fleet.Groups) == 0 {
		return blame.Exclusion{}
	}
	complete := len(reports) >= len(c.Dep.AffectedRegions())
	if !complete {
		fleet.Machines, fleet.Due = max(fleet.Machines, c.lastKnownFleet()), max(fleet.Due, c.Dep.Machines.Due)
	}
	return blame.Exclude(blame.Policy{
		LeavesBroken: starling.LeavesBrokenMachines.AppliesTo(&c.Dep.Spec.Deploy),
		MaxFailed:    allowanceOf(c.Dep), // "auto" covers no machine beyond the caps
		Recovery:     c.Dep.RollbackOf != "" || skipsUnreachable(c.Dep),
	}, fleet)
}

// stopForBroken holds a deployment with too many broken machines, and fails it if that lasts. It reports whether it did either.
func (c *Deciding) stopForBroken(t tally) bool {
	patience := c.exclusion().FailAfter
	if patience == 0 || c.Dep.Paused {
		delete(c.decider.overCap, c.Dep.ID)
		return false
	}
	delete(c.decider.Baked, c.Dep.ID)
	if _, ok := c.decider.overCap[c.Dep.ID]; !ok {
		c.decider.overCap[c.Dep.ID] = c.Obs.Now
	}
	switch {
	case t.tooManyFailed():
		c.finishCounts(t.failedReason()+"; "+c.excessText()+c.hostFaultText(), t)
	case !t.pending && c.Obs.since(c.decider.overCap[c.Dep.ID]) >= patience:
		c.finishCounts(c.excessText()+c.hostFaultText(), t)
	default:
		c.checkpoint(t)
	}
	return true
}

// excessText says which cap is exceeded and by which machines, or returns "".
func (c *Deciding) excessText() string {
	text := c.exclusion().Excess
	if text == "" {
		return ""
	}
	var causes []string
	for _, p := range c.Dep.AffectedRegions() {
		if r, ok := c.fullReport(p.Name); ok {
			causes = append(causes, describeFaults(r.Faults)...)
			if r.Counts.Absent > 0 {
				causes = append(causes, absentText(&r.Counts)+" (absent)")
			}
		}
	}
	return text + ": " + Named(causes, "their cell does not report")
}

// describeFaults names some machines of each group, with their fault.
func describeFaults(groups []starling.FaultGroup) (out []string) {
	for _, g := range groups {
		if len(g.Names) > 0 {
			out = append(out, fmt.Sprintf("%s (%s)", namedOf(g.Names, g.Target+g.Leaving.Target), g.Fault.Text()))
		}
	}
	return out
}

// namedOf lists the first few of total machines, and counts the others.
func namedOf(names []string, total int) string {
	names = names[:min(len(names), maxNamedInAnswer)]
	if total > len(names) {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), total-len(names))
	}
	return strings.Join(names, ", ")
}

// awaitedText is a sentence that names the machines which a region waits for, or "".
func (c *Deciding) awaitedText(r Report) string {
	n := &r.Counts
	others := max(n.Target-n.Staged, n.Due-n.Healthy) - n.Failed + n.Leaving.Due - n.Leaving.Stopped - n.Leaving.Failed
	blocked := slices.DeleteFunc(slices.Clone(r.Faults), starling.FaultGroup.HasFailed)
	for _, g := range blocked {
		others -= g.Target + g.Leaving.Target
	}
	all, advice := describeFaults(blocked), ""
	if len(all) > 0 && !starling.LeavesBrokenMachines.AppliesTo(&c.Dep.Spec.Deploy) {
		advice = " To continue without a machine, run `starling node cordon NAME`. With `defaults = 5`, broken machines are left behind."
	}
	if len(r.Awaited) > 0 {
		all = append(all, namedOf(r.Awaited, others))
	}
	if len(all) == 0 {
		return ""
	}
	return " Waiting for " + strings.Join(all, "; ") + "." + advice
}

// whyBroken explains what the deployment does about broken machines.
func (c *Deciding) whyBroken() (out []string) {
	if text := c.excessText(); text != "" {
		out = append(out, capital(text)+".")
	}
	if n := c.tally().counts; n.Broken > 0 {
		var names []string
		for _, b := range n.BrokenSamples {
			names = append(names, fmt.Sprintf("%s (%s)", b.Node, b.Fault.Text()))
		}
		out = append(out, "Broken and left behind: "+namedOf(names, n.Broken)+".")
	}
	return append(out, c.whyRetrial()...)
}
