package control

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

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
	if len(out) == 0 && lacksTargets(v, st) {
		out = append(out, starling.CensusProblem{Text: conditionProblems[starling.ConditionDown] + " besides cordoned ones"})
	}
	return out
}

// lacksTargets reports whether all machines of an app are cordoned, and its defaults count that as a problem.
func lacksTargets(v raftfsm.View, st *starling.AppStatus) bool {
	app, ok := v.App(st.Name)
	targeted := slices.ContainsFunc(st.Regions, func(r starling.AppRegion) bool { return r.Machines > 0 })
	return ok && st.Condition == starling.ConditionHealthy && !targeted && !starling.ConvergesWhileCordoned.AppliesTo(&app.Deploy)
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
