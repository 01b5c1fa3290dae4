package control

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/base/namelist"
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
		MaxFailed: allowanceOf(c.Dep), // "auto" covers no machine beyond the caps
		Recovery:  c.Dep.RollbackOf != "" || skipsUnreachable(c.Dep),
	}, fleet)
}

// tooManyBroken reports whether more machines are broken than the deployment may leave behind.
func (c *Deciding) tooManyBroken() bool { return c.exclusion().FailAfter > 0 && !c.Dep.Paused }

// timeBroken returns tooManyBroken, and notes whether too many machines have been broken for long enough to fail the deployment.
func (c *Deciding) timeBroken() bool {
	if !c.tooManyBroken() {
		delete(c.decider.overCap, c.Dep.ID)
		return false
	}
	delete(c.decider.Baked, c.Dep.ID)
	if _, ok := c.decider.overCap[c.Dep.ID]; !ok {
		c.decider.overCap[c.Dep.ID] = c.Obs.Now
	}
	c.found.staysBroken = c.Obs.since(c.decider.overCap[c.Dep.ID]) >= c.exclusion().FailAfter
	return true
}

// fewBroken holds a deployment with too many broken machines, and fails it if that lasts.
func (c *Deciding) fewBroken() outcome {
	switch t := c.sum(); {
	case !c.tooManyBroken():
		return pass()
	case t.tooManyFailed():
		failed, excess := t.failedEnding(), "; "+c.excessText()+c.hostFaultText()
		failed.fields.Decision += excess
		return fail(ending{reason: failed.reason + excess, fields: failed.fields})
	case !t.pending && c.found.staysBroken:
		return fail(ending{reason: c.excessText() + c.hostFaultText()})
	}
	return waitFor(wait{Kind: starling.WaitBroken, Text: c.excessText(), Blocked: true})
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
				causes = append(causes, r.Counts.AbsentNames()+" (absent)")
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
	return namelist.Of(names[:min(len(names), maxNamedInAnswer)], total)
}

// awaitedText is a sentence that names the machines which a region waits for, or "".
func (c *Deciding) awaitedText(r Report) string {
	n := &r.Counts
	others := max(n.Target-n.Staged, n.Due-n.Healthy) - n.Failed + n.Leaving.Due - n.Leaving.Stopped - n.Leaving.Failed
	blocked := slices.DeleteFunc(slices.Clone(r.Faults), starling.FaultGroup.HasFailed)
	for _, g := range blocked {
		others -= g.Target + g.Leaving.Target
	}
	all := describeFaults(blocked)
	if len(r.Awaited) > 0 {
		all = append(all, namedOf(r.Awaited, others))
	}
	if len(all) == 0 {
		return ""
	}
	return " Waiting for " + strings.Join(all, "; ") + "."
}

// whyBroken explains what the deployment does about broken machines.
func (c *Deciding) whyBroken() (out []string) {
	if n := c.sum().counts; n.Broken > 0 {
		var names []string
		for _, b := range n.BrokenSamples {
			names = append(names, fmt.Sprintf("%s (%s)", b.Node, b.Fault.Text()))
		}
		out = append(out, "Broken and left behind: "+namedOf(names, n.Broken)+".")
	}
	return append(out, c.whyRetrial()...)
}

// retrial is a wave whose only canary has broken after the release started there.
type retrial struct {
	wave  int
	until time.Time // the wave does not end before
}

// retrialEnd returns until when the machine that replaces a broken canary is observed, or zero.
func (c *Deciding) retrialEnd() time.Time {
	r, known := c.decider.retrials[c.Dep.ID]
	if known = known && r.wave == c.Dep.Wave; !known && c.exclusion().Retrial {
		length := min(blame.RetrialFactor*c.Obs.since(c.Dep.WaveAt), c.Dep.Deadline.Sub(c.Obs.Now)/2)
		r, known = retrial{c.Dep.Wave, c.Obs.Now.Add(length)}, true
		c.decider.retrials[c.Dep.ID] = r
		delete(c.decider.analyses, c.Dep.ID) // the replacement gets a whole traffic analysis
	}
	if !known {
		return time.Time{}
	}
	return r.until
}

func (c *Deciding) whyRetrial() []string {
	if _, more := c.Dep.NextStep(); !more || c.Dep.Phase != starling.PhaseRollingOut || c.Dep.Wave > 0 || !c.exclusion().Struck {
		return nil
	}
	return []string{fmt.Sprintf("A machine broke after the release started there. If it was the only one of %s, its replacement is observed "+
		"for twice as long as that took.", c.Dep.StepText())}
}

// workingReport is report without the machines whose health proves nothing, because their disks have filled.
func (c *Deciding) workingReport(region string) (Report, bool) {
	r, ok := c.report(region)
	if full, _ := c.fullReport(region); ok && len(full.Faults) > 0 && c.exclusion().Struck {
		r.Counts = blame.WithoutFilled(r.Counts, full.Faults)
	}
	return r, ok
}
