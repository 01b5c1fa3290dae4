package control

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

var censusReasons = map[starling.CensusReason]string{
	starling.CensusBehind:       "not caught up yet",
	starling.CensusGoalDiffers:  "the region and this server have different goals",
	starling.CensusHeld:         "held until the region's hook has run",
	starling.CensusWaiting:      "waiting for a later wave",
	starling.CensusFetching:     "fetching the wanted release",
	starling.CensusFailed:       "the switch failed",
	starling.CensusBroken:       "a broken machine cannot switch; repair it, or drain it to stop its apps",
	starling.CensusCordoned:     "cordoned or draining",
	starling.CensusUntargeted:   "no longer targeted",
	starling.CensusStopped:      "the app should not run",
	starling.CensusDeleted:      "the app was deleted",
	starling.CensusUnreported:   "no report yet",
	starling.CensusOldVersion:   "an agent or server is too old to report releases",
	starling.CensusTruncated:    "too many different releases to list",
	starling.CensusRegionSilent: "the region does not answer",
	starling.CensusTakenOver:    "the region was taken over and does not answer",
}

var conditionProblems = map[starling.Condition]string{
	starling.ConditionAiling:   "the app is unhealthy",
	starling.ConditionUnknown:  "no machine is known to run the app",
	starling.ConditionDown:     "the app has no live machine",
	starling.ConditionMixed:    "a rollout failed and was not reverted",
	starling.ConditionUpdating: "a rollout has not finished",
}

// censusProblems lists everything that keeps an app from being converged.
func censusProblems(v raftfsm.View, st *starling.AppStatus, lagging []string, now time.Time) (out []string) {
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
			out = append(out, fmt.Sprintf("%s: %s unhealthy", r.Name, CountMachines(r.Unhealthy)))
		}
		if reason := starling.CensusRegionSilent; r.Silent && r.Total == 0 {
			if v.Lost(r.Name) {
				reason = starling.CensusTakenOver
			}
			out = append(out, r.Name+": number of machines unknown: "+censusReasons[reason])
		}
	}
	out = append(out, missedHookProblems(v, st)...)
	for _, region := range lagging {
		out = append(out, region+": number of machines unknown: "+censusReasons[starling.CensusGoalDiffers])
	}
	if text := conditionProblems[st.Condition]; text != "" && (len(out) == 0 || st.Condition == starling.ConditionMixed) {
		out = append(out, text)
	}
	if len(out) == 0 && lacksTargets(v, st) {
		out = append(out, conditionProblems[starling.ConditionDown]+" besides cordoned ones")
	}
	return out
}

// lacksTargets reports whether all machines of an app are cordoned, and its defaults count that as a problem.
func lacksTargets(v raftfsm.View, st *starling.AppStatus) bool {
	app, ok := v.App(st.Name)
	targeted := slices.ContainsFunc(st.Regions, func(r starling.AppRegion) bool { return r.Machines > 0 })
	return ok && st.Condition == starling.ConditionHealthy && !targeted && !starling.ConvergesWhileCordoned.AppliesTo(&app.Deploy)
}

func describeGroup(region string, g *starling.MachineGroup, state string) string {
	who := CountMachines(g.Machines)
	if g.Example != "" && g.Machines == 1 {
		who += " (" + g.Example + ")"
	} else if g.Example != "" {
		who += " (such as " + g.Example + ")"
	}
	return fmt.Sprintf("%s: %s %s: %s", region, who, state, cmp.Or(censusReasons[g.Reason], string(g.Reason)))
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
