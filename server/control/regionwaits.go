package control

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/bounds"
)

// The conditions of a deployment whose artifact is being replicated to the regions' caches.

func (c *Deciding) notRejected() outcome {
	if rejection := c.View.Rejection(c.Dep); rejection != "" {
		return outcome{phase: starling.PhaseCancelled, why: ending{cause: starling.CauseRejected, reason: rejection}}
	}
	return pass()
}

func (c *Deciding) noUpgradeFailed() outcome {
	return failIf(ending{reason: c.memberUpgrades().Failed})
}

func (c *Deciding) membersUpgraded() outcome {
	if waiting := c.memberUpgrades().Waiting; waiting != "" && c.Dep.GateOpen() {
		return waitFor(wait{Kind: starling.WaitUpgrade, Text: waiting})
	}
	return pass()
}

func (c *Deciding) gateOpen() outcome {
	if c.Dep.GateOpen() {
		return pass()
	}
	return c.awaitCaches(func(string) bool { return true })
}

func (c *Deciding) placedEverywhere() outcome {
	if !slices.ContainsFunc(c.Dep.Regions, func(p starling.Placing) bool { return !p.Placed }) {
		return pass()
	}
	return c.awaitCaches(func(string) bool { return true })
}

// stragglersArrived holds the next group of regions, and the success, for regions that the gate has not waited for.
func (c *Deciding) stragglersArrived() outcome {
	if !c.awaitsStragglers() {
		return pass()
	}
	return c.awaitCaches(func(region string) bool {
		due := c.lastStep() || c.Dep.Spec.Deploy.Strategy.GroupOf(region) <= c.Dep.Step().Group
		return due && c.answers(region)
	})
}

func (c *Deciding) awaitsStragglers() bool {
	if next, more := c.Dep.NextStep(); more {
		return next.Group != c.Dep.Step().Group && c.sum().behind > 0
	}
	return c.lastStep() && c.sum().stragglers > 0
}

// awaitCaches waits for the chosen regions that lack the artifact.
func (c *Deciding) awaitCaches(chosen func(region string) bool) outcome {
	var out []wait
	for _, p := range c.countedRegions() {
		r, heard := c.report(p.Name)
		if p.Placed || heard && r.Placing.Placed || !chosen(p.Name) {
			continue
		}
		done, total := max(0, r.Placing.ChunksDone), max(0, r.Placing.ChunksTotal)
		w := c.regionWait(p.Name, wait{Kind: starling.WaitGate, Done: done, Total: total, Text: fmt.Sprintf("%d of %d chunks placed in %s", done, total, p.Name)})
		w.explain = func(s *AnswerInput) []string {
			text := fmt.Sprintf("Region %s has not reported its progress", p.Name)
			if heard {
				text = fmt.Sprintf("Region %s holds %d of %d chunks after %s", p.Name, done, total, c.ago(c.Dep.PhaseAt))
			}
			return []string{text + c.RegionProblems(s, p.Name, r, heard) + "." + c.whyTransfer(s.links, p.Name, r.Placing)}
		}
		out = append(out, w)
	}
	if len(out) == 0 {
		return waitFor(wait{Kind: starling.WaitGate, Text: "the regions' reports of the artifact are being recorded"})
	}
	return waitFor(out...)
}

// regionWait completes w, which is about a region's report. If there is none, or it is old, the region itself is awaited.
func (c *Deciding) regionWait(region string, w wait) wait {
	w.Region, w.Blocked = region, c.unreachable(region)
	switch r, heard := c.report(region); {
	case !heard:
		w.Kind, w.Text = starling.WaitRegion, region+" has not reported"
	case c.Obs.Now.Sub(r.At) >= bounds.RegionSeenWithin:
		w.Kind, w.Text = starling.WaitRegion, fmt.Sprintf("%s (last heard %s ago)", w.Text, Brief(c.Obs.Now.Sub(r.At).Truncate(time.Second)))
	}
	return w
}

// whyGate says which regions must hold the artifact.
func (c *Deciding) whyGate() []string {
	if c.Dep.IsBuild() {
		return nil
	}
	gate := "all regions must hold"
	switch c.Dep.Spec.Deploy.Strategy.Gate {
	case starling.GateQuorum:
		gate = "a majority of regions must hold"
	case starling.GateEach:
		gate = "one region must hold"
	}
	out := sentence("Gate: %s the artifact before machines may activate.", gate)
	if omitted := slices.Concat(c.Dep.LeavingRegions, c.Dep.ExcludedRegions); len(omitted) > 0 {
		out = append(out, fmt.Sprintf("It does not count %s, which the targets exclude.", Named(omitted, "")))
	}
	return out
}

// RegionProblems describes what this leader knows to be wrong with a region, such as silence or a lack of caches.
func (c *Deciding) RegionProblems(s *AnswerInput, region string, r Report, heard bool) string {
	var out string
	if region == c.Dep.Home {
		caches := 0
		for _, n := range s.Nodes {
			if n.Alive && n.Has(starling.RoleCache) {
				caches++
			}
		}
		if caches == 0 {
			out += "; it has no live cache"
		}
	} else if st, ok := s.Regions(region); ok {
		switch {
		case !st.Seen && heard:
			out += fmt.Sprintf("; it has been silent for %s: it has lost quorum or is unreachable", c.ago(r.At))
		case !st.Seen:
			out += "; none of its servers responds: it has lost quorum or is unreachable"
		case st.Caches == 0:
			out += "; it has no live cache"
		}
	} else {
		out += "; this leader has not heard from it yet"
	}
	return out
}

// whyCaches names the caches of the regions that lack a deployment's artifact and have no working cache.
func (r *LeaderState) whyCaches(d *starling.Deployment) (out []string) {
	var broken []starling.BrokenNode
	if d.Phase == starling.PhaseBuilding {
		broken = r.Caches.Blocking(r.Conf.Region)
	}
	for _, p := range d.Regions {
		switch {
		case p.Placed || d.Artifact.IsZero():
		case p.Name == r.Conf.Region:
			broken = append(broken, r.Caches.Blocking(p.Name)...)
		default:
			broken = append(broken, r.Dirs.BlockingCaches(p.Name)...)
		}
	}
	for _, n := range broken {
		out = append(out, fmt.Sprintf("Cache %.63s of region %.63s is broken: %.63s.", n.Node, n.Region, n.Fault.Text()))
	}
	return out
}
