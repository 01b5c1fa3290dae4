package control

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/cells"
)

// RegionAnswer is the last result of a region's AppCounts that a server has.
type RegionAnswer struct {
	Region string
	Apps   map[string]rpc.AppCount
	At     time.Time // when it arrived; zero: the region has never answered
	Silent bool      // the latest query failed
}

// MergeStatus derives the status of one app, or of all if app is empty, from the answers of all regions, including
// this one. It leaves out the summaries of deployments. The answers must be sorted by region.
func MergeStatus(v raftfsm.View, app string, answers []RegionAnswer, now time.Time) *starling.AppStatusList {
	out := &starling.AppStatusList{Apps: []starling.AppStatus{}, Unheard: []string{}}
	for _, r := range answers {
		if r.Silent {
			out.Unheard = append(out.Unheard, r.Region)
		}
	}
	if a, ok := v.App(app); ok {
		out.Apps = append(out.Apps, mergeApp(v, a, answers, now))
		return out
	}
	for _, a := range v.Apps() {
		if app == "" {
			out.Apps = append(out.Apps, mergeApp(v, a, answers, now))
		}
	}
	homes := map[string]string{}
	for _, r := range answers { // a server that has lost its state has no goal either
		for name := range r.Apps {
			if !r.Silent {
				homes[name] = ""
			}
		}
	}
	for _, g := range v.Goals() {
		homes[g.App] = g.Home
	}
	for _, name := range slices.Sorted(maps.Keys(homes)) {
		if _, exists := v.App(name); exists || app != "" && name != app {
			continue
		}
		if st := mergeApp(v, &starling.App{Name: name, Home: homes[name]}, answers, now); st.Census.Total > 0 {
			out.Deleted = append(out.Deleted, st)
		}
	}
	return out
}

func mergeApp(v raftfsm.View, a *starling.App, answers []RegionAnswer, now time.Time) starling.AppStatus {
	st := starling.AppStatus{Name: a.Name, Home: a.Home, Environment: a.Environment, Regions: []starling.AppRegion{}}
	allHeard := true
	for _, r := range answers {
		if r.Silent {
			allHeard = allHeard && v.Excludes(a.Name, r.Region)
			continue
		}
		n := r.Apps[a.Name]
		if n.Machines+n.Absent > 0 {
			st.Regions = append(st.Regions, n.AppRegion)
		}
		st.AilingSince = starling.Earliest(st.AilingSince, n.AilingSince)
	}
	var lagging []string
	st.Census, lagging = takeCensus(v, a.Name, answers)
	st.Reverting, st.Cordoned = revertingOf(v, a.Name, answers), healthyCordoned(reportedGroups(a.Name, answers))
	st.Condition = ConditionOf(v, &st, allHeard)
	st.Census.ProblemDetails = censusProblems(v, &st, lagging, now)
	for _, p := range st.Census.ProblemDetails {
		st.Census.Problems = append(st.Census.Problems, p.Text)
	}
	st.Census.Converged = len(st.Census.Problems) == 0
	return st
}

// takeCensus judges every region's machines by this server's goal, because a region that missed a goal considers the
// wrong release wanted. It also lists the regions that have another goal, and may therefore count the wrong targets.
func takeCensus(v raftfsm.View, app string, answers []RegionAnswer) (c *starling.AppCensus, lagging []string) {
	c = &starling.AppCensus{Regions: []starling.RegionCensus{}}
	g, ok := v.Goal(app)
	if !ok {
		g = &starling.Goal{App: app}
	}
	w := wantedOf(v, g)
	if w.release != nil {
		c.Deployment = w.release.Deployment
	}
	for _, answer := range answers {
		n, counted := answer.Apps[app]
		r := w.regionCensus(v, &answer, &n)
		targeted := w.release != nil && !w.release.Deploy.ExcludesRegion(r.Name)
		sameGoal := counted && (n.Inventory == nil || n.Inventory.Generation == g.Generation)
		if !r.Silent && targeted && !sameGoal && r.Total == 0 {
			lagging = append(lagging, r.Name)
		}
		mayStillRun := !sameGoal && slices.ContainsFunc(g.Former, func(targets string) bool {
			return !(&starling.DeploySpec{Targets: targets}).ExcludesRegion(r.Name)
		})
		if r.Total > 0 || r.Silent && (targeted || mayStillRun || mayActAsHome(v, app, r.Name)) {
			c.Regions = append(c.Regions, r)
			c.Total, c.Wanted, c.Other, c.Unknown = c.Total+r.Total, c.Wanted+r.Wanted, c.Other+r.Other, c.Unknown+r.Unknown
		}
	}
	return c, lagging
}

// mayActAsHome reports whether a silent region may have accepted commands for an app: it is the home, or may not know of its takeover.
func mayActAsHome(v raftfsm.View, app, region string) bool {
	a, ok := v.App(app)
	return ok && (a.Home == region || a.CurrentEpoch() > 1 && v.Lost(region) && !a.Deploy.ExcludesRegion(region))
}

func (w wantedRelease) regionCensus(v raftfsm.View, answer *RegionAnswer, n *rpc.AppCount) starling.RegionCensus {
	r := starling.RegionCensus{Name: answer.Region, Silent: answer.Silent, ReportedAt: answer.At.UTC(),
		Total: n.Total()}
	all := starling.MachineGroup{Machines: r.Total, Reason: starling.CensusRegionSilent, Since: r.ReportedAt}
	switch {
	case answer.Silent && v.Lost(r.Name):
		all.Reason = starling.CensusTakenOver
	case answer.Silent:
	case n.Inventory == nil: // the region has no goal of the app
		all.Reason = starling.CensusUnreported
	default:
		for i := range n.Inventory.Groups {
			w.classify(v, &r, n.Inventory, &n.Inventory.Groups[i])
		}
		return r
	}
	r.Unknown, r.Unknowns = r.Total, addGroup(nil, all)
	return r
}

// classify adds a group to exactly one of a region's counts.
func (w wantedRelease) classify(v raftfsm.View, r *starling.RegionCensus, inv *rpc.RegionInventory, g *rpc.RunGroup) {
	out := starling.MachineGroup{Machines: g.Machines, Reason: g.Reason, Example: g.Example}
	targeted := g.Selectors != 0 && w.release != nil
	switch {
	case cells.MeansUnknown(out.Reason):
		if out.Since = inv.UnreportedSince; out.Reason == starling.CensusAbsent {
			out.Since = inv.AbsentSince
		}
		r.Unknown, r.Unknowns = r.Unknown+g.Machines, addGroup(r.Unknowns, out)
	case targeted && !w.release.Deploy.ExcludesRegion(r.Name) && w.matches(v, inv, &g.RunState):
		if r.Wanted += g.Machines; g.Ailing {
			r.Unhealthy += g.Machines
		}
	default:
		out.Deployment, out.Artifact, out.Reason = g.Deployment, g.Artifact, w.whyOther(v, r.Name, inv.Generation, g)
		r.Other, r.Others = r.Other+g.Machines, addGroup(r.Others, out)
	}
}

func (w wantedRelease) whyOther(v raftfsm.View, region string, counted starling.Generation, g *rpc.RunGroup) starling.CensusReason {
	hook, missed := v.MissedHook(w.goal.App, region)
	switch {
	case counted != w.goal.Generation:
		return starling.CensusGoalDiffers
	case w.goal.Deleted:
		return starling.CensusDeleted
	case w.release == nil:
		return starling.CensusStopped
	case g.Reason == starling.CensusCordoned, g.Reason == starling.CensusFailed, g.Reason == starling.CensusBroken:
		return g.Reason
	case g.Selectors == 0:
		return starling.CensusUntargeted
	case w.goal.Holds(region), missed && !hook.Post && !w.goal.Stage.AtLeast(starling.StageActivate):
		return starling.CensusHeld
	case !w.goal.Stage.AtLeast(starling.StageActivate): // its progress concerns the next release
		return starling.CensusBehind
	}
	return cmp.Or(g.Reason, starling.CensusBehind)
}

func addGroup(all []starling.MachineGroup, g starling.MachineGroup) []starling.MachineGroup {
	for i := range all {
		if o := &all[i]; o.Reason == g.Reason && o.Deployment == g.Deployment && o.Artifact == g.Artifact {
			o.Machines += g.Machines
			return all
		}
	}
	if g.Machines == 0 {
		return all
	}
	return append(all, g)
}

// mustSwitch reports whether machines that are not cordoned have yet to reach the wanted release.
func mustSwitch(c *starling.AppCensus) bool {
	return c != nil && slices.ContainsFunc(c.Regions, func(r starling.RegionCensus) bool {
		return slices.ContainsFunc(r.Others, func(g starling.MachineGroup) bool { return g.Reason != starling.CensusCordoned })
	})
}

var conditionProblems = map[starling.Condition]string{
	starling.ConditionAiling:   "the app is unhealthy",
	starling.ConditionUnknown:  "no machine is known to run the app",
	starling.ConditionDown:     "the app has no live machine",
	starling.ConditionMixed:    "a rollout failed and was not reverted",
	starling.ConditionUpdating: "a rollout has not finished",
}

// censusProblems lists everything that keeps an app from being converged.
func censusProblems(v raftfsm.View, st *starling.AppStatus, lagging []string, now time.Time) (out []starling.CensusProblem) {
	for _, r := range st.Census.Regions {
		for _, g := range r.Others {
			out = append(out, describeGroup(r.Name, &g, "on "+describeRunning(&g)))
		}
		for _, g := range r.Unknowns {
			state := "unknown"
			if !g.Since.IsZero() {
				state += " for " + Brief(max(0, now.Sub(g.Since)).Truncate(time.Second))
			}
			out = append(out, describeGroup(r.Name, &g, state))
		}
		if r.Unhealthy > 0 {
			out = append(out, starling.CensusProblem{
				Region: r.Name, Reason: starling.CensusUnhealthy, Text: fmt.Sprintf("%s: %s unhealthy", r.Name, CountMachines(r.Unhealthy)),
			})
		}
		if reason := starling.CensusRegionSilent; r.Silent && r.Total == 0 {
			if v.Lost(r.Name) {
				reason = starling.CensusTakenOver
			}
			out = append(out, uncounted(r.Name, reason))
		}
	}
	for _, text := range missedHookProblems(v, st) {
		out = append(out, starling.CensusProblem{Text: text})
	}
	for _, region := range lagging {
		out = append(out, uncounted(region, starling.CensusGoalDiffers))
	}
	if text := conditionProblems[st.Condition]; text != "" && (len(out) == 0 || st.Condition == starling.ConditionMixed) {
		out = append(out, starling.CensusProblem{Text: text})
	}
	return out
}

func uncounted(region string, reason starling.CensusReason) starling.CensusProblem {
	return starling.CensusProblem{Region: region, Reason: reason, Text: region + ": number of machines unknown: " + reason.Text()}
}

func describeGroup(region string, g *starling.MachineGroup, state string) starling.CensusProblem {
	who := CountMachines(g.Machines)
	if g.Example != "" && g.Machines == 1 {
		who += " (" + g.Example + ")"
	} else if g.Example != "" {
		who += " (such as " + g.Example + ")"
	}
	return starling.CensusProblem{Region: region, Reason: g.Reason, Text: fmt.Sprintf("%s: %s %s: %s", region, who, state, g.Reason.Text())}
}

func describeRunning(g *starling.MachineGroup) string {
	switch {
	case g.Artifact.IsZero():
		return "no release"
	case g.Deployment == "":
		return "artifact " + g.Artifact.Short()
	}
	return g.Deployment + " (artifact " + g.Artifact.Short() + ")"
}

// ConditionOf derives an app's condition from its machine counts. allHeard says that every region has reported.
func ConditionOf(v raftfsm.View, a *starling.AppStatus, allHeard bool) starling.Condition {
	g, ok := v.Goal(a.Name)
	if !ok || g.Artifact.IsZero() {
		return starling.ConditionUndeployed
	}
	var machines, healthy, ailing int
	for _, r := range a.Regions {
		machines, healthy, ailing = machines+r.Machines, healthy+r.Healthy, ailing+r.Ailing
	}
	if machines == 0 { // cordoned machines are no targets, but they still serve
		machines, healthy = a.Cordoned, a.Cordoned
	}
	live := withoutAbsent(machines, a.Census)
	rel, released := v.Release(a.Name)
	switching := g.Stage.AtLeast(starling.StageActivate)
	d, recorded := v.Deployment(g.Deployment)
	underWay := recorded && !d.Phase.Terminal()
	stopped := g.Stopped() || !switching && released && rel.Deploy.Targets == starling.StoppedTargets
	switch {
	case ailing > 0:
		return starling.ConditionAiling
	case !switching && !released:
		return starling.ConditionUndeployed
	case g.Stopped() && underWay, stopped && mustSwitch(a.Census):
		return starling.ConditionUpdating
	case stopped:
		return starling.ConditionStopped
	case machines == 0 && !allHeard:
		return starling.ConditionUnknown
	case machines == 0:
		return starling.ConditionDown
	case switching && recorded && d.Phase == starling.PhaseFailed && (!released || rel.Deployment != d.ID): // a restore may fail one that has succeeded
		return starling.ConditionMixed
	case switching && (underWay || healthy < live), mustSwitch(a.Census):
		return starling.ConditionUpdating
	case live == 0:
		return starling.ConditionUnknown
	}
	return starling.ConditionHealthy
}

// withoutAbsent limits a count of targets to the machines that the census does not call absent. When a whole cell stops
// reporting, its machines remain targets for SpeakWithin.
func withoutAbsent(targets int, c *starling.AppCensus) int {
	if c == nil {
		return targets
	}
	present := c.Total
	for _, r := range c.Regions {
		for _, g := range r.Unknowns {
			if g.Reason == starling.CensusAbsent {
				present -= g.Machines
				targets = min(targets, present)
			}
		}
	}
	return targets
}
