package control

import (
	"fmt"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/bounds"
)

// The conditions of machines that stage a release or switch to it.

func (c *Deciding) fewFailed() outcome {
	if t, wave := c.sum(), c.wave(); t.tooManyFailed() || t.current && wave.allFailed() {
		return fail(t.failedEnding())
	}
	return pass()
}

// someHealthy fails a rollout in which max_failed has let all machines fail.
func (c *Deciding) someHealthy() outcome {
	if t := c.sum(); c.stepSettled() && c.lastStep() && t.counts.Healthy == 0 && t.counts.Target > 0 {
		return fail(t.failedEnding())
	}
	return pass()
}

// harmless fails a release that crashes, or whose traffic or metrics show harm.
func (c *Deciding) harmless() outcome { return failIf(c.found.harm) }

// harmlessWhilePaused precedes the pause in the list, because a pause delays the next wave but not a revert.
func (c *Deciding) harmlessWhilePaused() outcome {
	if c.Dep.Paused {
		return c.harmless()
	}
	return pass()
}

func (c *Deciding) progressing() outcome {
	if !c.found.stuck {
		return pass()
	}
	limit := Brief(c.Dep.Spec.Deploy.Strategy.ProgressDeadline.D())
	return fail(ending{reason: fmt.Sprintf("no machine made progress for %s (progress_deadline) in phase %s: %s", limit, c.Dep.Phase, strings.Join(missedTexts(c.waits()), "; "))})
}

// rollbackPatience is how long a failing automatic rollback waits for the machines that are still trying it.
const rollbackPatience = time.Minute

// rollbackDecided waits while an automatic rollback fails on some machines, and may yet work on others. If it ended now,
// those would return to the rejected release.
func (c *Deciding) rollbackDecided() outcome {
	t := c.sum()
	trying := t.counts.Failed > 0 && t.counts.Healthy == 0 && !t.settled()
	if trying && c.Dep.IsAutomaticRollback() && c.Obs.since(c.Dep.WaveAt) < rollbackPatience {
		return waitFor(wait{Kind: starling.WaitMachines, Text: "the rollback has failed on some machines, and others are still trying it"})
	}
	return pass()
}

func (c *Deciding) machinesStaged() outcome { return c.awaitMachines(c.sum().staged()) }

func (c *Deciding) machinesSettled() outcome { return c.awaitMachines(c.sum().settled()) }

// awaitMachines passes if done is true. Otherwise it waits for each region whose machines have not finished.
func (c *Deciding) awaitMachines(done bool) outcome {
	if done {
		return pass()
	}
	var out []wait
	if text := c.excessText(); text != "" && !c.tooManyBroken() { // they may only be slow, so they are awaited
		out = append(out, wait{Kind: starling.WaitBroken, Text: text, Blocked: true})
	}
	for _, p := range c.countedRegions() {
		r, heard := c.report(p.Name)
		w := c.machinesOf(p.Name, r)
		if !c.awaits(p.Name) || !p.Placed && !c.countsUnplaced() || heard && w.Text == "" {
			continue
		}
		text := w.Text
		w = c.regionWait(p.Name, w)
		w.explain = func(s *AnswerInput) []string { return []string{c.whyMachines(s, p.Name, text)} }
		out = append(out, w)
	}
	if len(out) == 0 {
		out = append(out, wait{Kind: starling.WaitMachines, Text: "its machines have not settled yet"})
	}
	out[0].Detail = strings.Join(c.remarkLines(), "; ")
	return waitFor(out...)
}

// machinesOf returns what a region's machines have yet to do. Its Text is empty if they are done.
func (c *Deciding) machinesOf(region string, r Report) wait {
	n, w := &r.Counts, wait{Kind: starling.WaitMachines}
	switch {
	case c.Dep.Phase == starling.PhaseStaging && n.Staged+n.Failed < n.Target:
		w.Done, w.Total = n.Staged, n.Target
		w.Text = fmt.Sprintf("%d of %s staged in %s%s", n.Staged, CountMachines(n.Target), region, troubleOf(r))
	case c.Dep.Phase == starling.PhaseRollingOut && n.Healthy+n.Failed < n.Due:
		w.Done, w.Total = n.Healthy, n.Due
		w.Text = fmt.Sprintf("%d of %s of wave %d healthy in %s%s", n.Healthy, CountMachines(n.Due), c.Dep.Step().Wave+1, region, troubleOf(r))
	case c.Dep.Phase == starling.PhaseRollingOut && n.Leaving.Stopped+n.Leaving.Failed < n.Leaving.Due:
		w.Done, w.Total = n.Leaving.Stopped, n.Leaving.Due
		w.Text = fmt.Sprintf("stopped on %d of %s in %s that it no longer targets", n.Leaving.Stopped, CountMachines(n.Leaving.Due), region)
	case c.goal != nil && r.Revision != c.goal.Revision:
		w.Kind, w.Text = starling.WaitRegion, region+" has not reported on the current wave"
	}
	return w
}

// troubleOf returns the text to append to a count of machines, about those that have failed or are no longer healthy.
func troubleOf(r Report) (text string) {
	if r.Counts.Failed > 0 {
		text = fmt.Sprintf(", %d failed", r.Counts.Failed)
	}
	if a := r.Ailing; a != nil {
		text += fmt.Sprintf(", %d no longer healthy", a.Machines)
		if len(a.Samples) > 0 {
			text += fmt.Sprintf(" (%s: %s)", a.Samples[0].Node, strings.Join(strings.Fields(a.Samples[0].ReasonWithin(300)), " "))
		}
	}
	return text
}

// whyMachines returns the text to append to a region's count of machines, about those that are awaited, slow or failed.
func (c *Deciding) whyMachines(s *AnswerInput, region, text string) string {
	r, heard := c.report(region)
	if !heard {
		return fmt.Sprintf("Region %s has not reported on its machines%s.", region, c.RegionProblems(s, region, r, false))
	}
	if n := r.Counts.Absent; n > 0 {
		text += fmt.Sprintf(", %d more are absent and not waited for", n)
	}
	text = capital(text)
	if silent := c.Obs.Now.Sub(r.At); silent >= bounds.RegionSeenWithin {
		text += c.RegionProblems(s, region, r, true)
	}
	text += "." + c.awaitedText(r)
	if !s.brief {
		text += slowest(r.Counts.Slowest)
	}
	return text + failed(r.Counts.Samples)
}

// waveProven waits for a wave whose machines have settled, but are too few or prove nothing.
func (c *Deciding) waveProven() outcome {
	w, text := c.wave(), " has no live, healthy machine"
	switch {
	case w.ready() || !c.machinesDone():
		return pass()
	case w.addTargets+w.addLeavers > 0:
		text = " still needs " + CountMachines(w.addTargets+w.addLeavers)
	case w.outdated:
		return waitFor(wait{Kind: starling.WaitRegion, Text: "a region has not reported on " + c.Dep.StepText()})
	}
	return waitFor(wait{Kind: starling.WaitMachines, Text: c.Dep.StepText() + text})
}

// baked waits between two steps, from the moment at which the first has settled.
func (c *Deciding) baked() outcome {
	bake, step := c.bakeTime(), c.Dep.StepText()
	switch t := c.timers; {
	case !c.stepSettled() || c.lastStep():
		return pass()
	case c.Obs.Now.Before(t.retrialEnds):
		return waitFor(wait{Kind: starling.WaitBake, Until: t.retrialEnds.UTC(), Text: "the machine that replaces a broken one in " + step + " is being observed"})
	case bake == 0, t.baked:
		return pass()
	}
	return waitFor(wait{Kind: starling.WaitBake, Until: c.timers.bakeEnds.UTC(), Text: step + " is baking for " + Brief(bake), missed: step + " was baking",
		explain: func(*AnswerInput) []string {
			return sentence("The machines of %s are healthy; baking for %s before the next step.", step, Brief(bake))
		},
	})
}

func boundText(b starling.Bound) string {
	switch b {
	case starling.BoundOwnLink:
		return "its own link"
	case starling.BoundPeerLink:
		return "its peers' links"
	case starling.BoundCache:
		return "the caches"
	case starling.BoundDisk:
		return "its disk"
	case starling.BoundCPU:
		return "its CPU"
	case starling.BoundWaiting:
		return "waiting for peers to have the chunks"
	case starling.BoundPrepare:
		return "preparing"
	}
	return "a cause that is not known yet"
}

func slowest(all []starling.SlowMachine) string {
	var names []string
	for _, m := range all {
		names = append(names, fmt.Sprintf("%s (%s, bound by %s)", m.Node, Brief((time.Duration(m.FetchMS)*time.Millisecond).Round(100*time.Millisecond)), boundText(m.Bound)))
	}
	if len(names) == 0 {
		return ""
	}
	return " Slowest to fetch: " + Named(names, "") + "."
}

func failed(all []starling.FailureSample) string {
	var names []string
	for _, f := range all {
		names = append(names, fmt.Sprintf("%s: %s", f.Node, f.ReasonWithin(200)))
	}
	if len(names) == 0 {
		return ""
	}
	return " Failed: " + Named(names, "") + "."
}
