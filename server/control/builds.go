package control

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// reportName returns the name under which regions report on a deployment or build.
func reportName(d *starling.Deployment) string {
	if d.IsBuild() {
		return d.App + "+" + d.ID
	}
	return d.App
}

// awaitsBuildReport reports whether another region's report is about an unfinished build.
func awaitsBuildReport(v raftfsm.View, r *starling.RegionReport) bool {
	_, id, _ := strings.Cut(r.App, "+")
	d, ok := v.Deployment(id)
	return ok && !d.Phase.Terminal() && TakesPart(d, r.Region)
}

// stagingGoalOf returns the goal that stages a build, or nil.
func stagingGoalOf(v raftfsm.View, d *starling.Deployment) *starling.Goal {
	if g := v.KeptBuilds(d.App).StagingGoal(); g != nil && g.Deployment == d.ID {
		return g
	}
	return nil
}

// buildReport is ReportOn for a build. It has no generation, and has revision 1 once it counts machines.
func (r *LeaderState) buildReport(v raftfsm.View, d *starling.Deployment, now time.Time) (starling.RegionReport, bool) {
	if !d.IsBuild() || d.Artifact.IsZero() || !TakesPart(d, r.Conf.Region) || now.Before(r.Conf.Settled) {
		return starling.RegionReport{}, false
	}
	artifact, _ := v.Artifact(d.Artifact)
	report := starling.RegionReport{
		Region: r.Conf.Region, App: reportName(d),
		Placing: r.Caches.Placing(r.Conf.Region, v.Placed(d.Artifact), d.Artifact, artifact),
	}
	if g := stagingGoalOf(v, d); g != nil && r.Cells.Known(now) {
		fleet := r.Cells.CountForDeployment(g, now)
		report.Revision, report.Counts, report.Bytes = g.Revision, fleet.Counts, fleet.Bytes
		report.Progress, report.Fetch, report.Awaited = fleet.Progress, fleet.Fetch, fleet.Awaited
		addFaults(&report, fleet.Faults, true) // staging pauses for deployments, so a lack of progress is no fault
	}
	if Built(d) && !d.CacheHit || !report.Placing.Placed { // otherwise an earlier job may have moved these bytes
		report.Bytes.WAN = r.Caches.FetchedFromRegions(d.Artifact)
	}
	return report, true
}

// buildReportsFor lists this region's reports on the unfinished builds of a home.
func (r *LeaderState) buildReportsFor(v raftfsm.View, home string, now time.Time) (out []starling.RegionReport) {
	for _, d := range v.DistributedBuilds(home) {
		if report, ok := r.buildReport(v, d, now); ok {
			out = append(out, report)
		}
	}
	return out
}

// stepBuild decides on a build whose deadline has not passed.
func (c *Deciding) stepBuild() {
	if c.Dep.Phase == starling.PhaseBuilding {
		c.building()
	}
	if c.Dep.Artifact.IsZero() {
		return
	}
	for _, p := range c.Dep.Regions {
		if p.Name != c.Dep.Home && c.buildSkips(p.Name) {
			c.propose(raftfsm.TypeRegionSkip, raftfsm.RegionSkip{ID: c.Dep.ID, Region: p.Name})
		}
	}
	c.commitPlaced()
	if c.Dep.Phase == starling.PhaseStaging {
		if c.goal == nil {
			c.endUnstaged(*c.sum())
			return
		}
		c.found.vacant = c.vacant(c.sum())
	}
	c.decide(func() { c.advanceBuild(*c.sum()) })
}

// buildSkips reports whether a build goes on without a region: one that is lost, removed, or unreachable and not required.
func (c *Deciding) buildSkips(region string) bool {
	if c.View.Lost(region) || c.View.RegionRemoved(region) {
		return true
	}
	rel, released := c.View.Release(c.Dep.App)
	empty := released && slices.Contains(rel.EmptyRegions, region)
	return c.unreachable(region) && (c.Dep.SkipUnreachable || empty || !takesAll(c.Dep) && c.Dep.GateOpen())
}

// buildStaged waits until every live target holds the artifact or has failed to get it.
func (c *Deciding) buildStaged() outcome {
	if t := c.sum(); t.current && t.counts.Target+t.counts.Broken == 0 {
		return c.awaitLiveTarget()
	}
	return c.machinesStaged()
}

func (c *Deciding) fewFailedToStage() outcome {
	if t := c.sum(); t.counts.Staged == 0 || t.tooManyFailed() {
		return fail(ending{reason: stagingFailure(&t.counts)})
	}
	return pass()
}

// endUnstaged ends a build whose staging goal is gone, because the artifact was released or another build is staged.
func (c *Deciding) endUnstaged(t tally) {
	if g := c.View.KeptBuilds(c.Dep.App).StagingGoal(); g != nil {
		c.end(starling.PhaseCancelled, ending{reason: "superseded by build " + g.Deployment + ": an app has one staged build"}, t)
	} else if rel, ok := c.View.Release(c.Dep.App); ok && rel.Artifact == c.Dep.Artifact {
		c.advanceBuild(t)
	} else {
		c.end(starling.PhaseCancelled, ending{reason: "it is no longer the app's staged build"}, t)
	}
}

func stagingFailure(n *starling.Counts) string {
	var causes []string
	for _, f := range n.Samples {
		causes = append(causes, fmt.Sprintf("%s/%s: %s", f.Region, f.Node, f.ReasonWithin(300)))
	}
	for _, b := range n.BrokenSamples {
		causes = append(causes, b.Node+": "+b.Fault.Text())
	}
	return fmt.Sprintf("staged on %d of %s: %s", n.Staged, CountMachines(n.Target+n.Broken), Named(causes, "no reason was reported"))
}

func (c *Deciding) advanceBuild(t tally) {
	c.propose(raftfsm.TypeAdvance, raftfsm.Advance{ID: c.Dep.ID, From: c.Dep.Phase, To: raftfsm.NextBuildPhase(c.Dep), Counts: t.counts, Bytes: t.bytes})
}
