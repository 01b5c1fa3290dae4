package control

import (
	"fmt"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Unproven returns the reason why an app's newest release may not be promoted, or "" if it may. said holds each
// region's report on the app.
func Unproven(v raftfsm.View, app string, said map[string]rpc.Readiness) string {
	rel, released := v.Release(app)
	g, ok := v.Goal(app)
	switch {
	case !released || !ok:
		return "no deployment has succeeded there yet"
	case g.Stopped():
		return "it is stopped"
	}
	for _, d := range v.Deployments(starling.DeploymentFilter{App: app, Active: true}) {
		switch {
		case d.RollbackOf != "":
			return fmt.Sprintf("deployment %s is rolling it back", d.ID)
		case d.ID == g.Deployment: // machines report on that one
			return fmt.Sprintf("deployment %s is in progress", d.ID)
		}
	}
	if restarted := g.Anew != ""; g.Artifact != rel.Artifact || g.Deployment != rel.Deployment && !restarted {
		return fmt.Sprintf("deployment %s failed and was not rolled back", g.Deployment)
	}
	if id := failedRollback(v, rel); id != "" {
		return fmt.Sprintf("rollback %s tried to replace it and failed", id)
	}
	return unhealthyReason(g, said)
}

// maxProofLookBack bounds the deployments that failedRollback examines.
const maxProofLookBack = 200

// failedRollback returns the ID of a failed rollback away from the newest release, "" if there is
// none. Deploying the release again clears it; restarting it does not.
func failedRollback(v raftfsm.View, rel *starling.Release) string {
	for _, d := range v.Deployments(starling.DeploymentFilter{App: rel.App, Limit: maxProofLookBack}) {
		switch {
		case d.Phase == starling.PhaseSucceeded && d.Order == "":
			return ""
		case d.Phase == starling.PhaseFailed && d.RollbackOf != "" && d.RollbackOf != rel.Deployment:
			return d.ID
		}
	}
	return ""
}

// unhealthyReason returns why a goal does not count as healthy, or "". It requires a healthy machine, because a new
// leader may not have received failure reports yet.
func unhealthyReason(g *starling.Goal, said map[string]rpc.Readiness) string {
	var all rpc.GoalHealth
	for _, r := range said {
		if h := r.Health; h.Generation == g.Generation {
			all.Targets, all.Healthy, all.Unwell = all.Targets+h.Targets, all.Healthy+h.Healthy, all.Unwell+h.Unwell
		}
	}
	allowed, err := starling.ParseAllowance(g.Deploy.Strategy.MaxFailed)
	verdict, _ := blame.Evidence{Targets: all.Targets, Tried: all.Targets, Failed: all.Unwell}.Judge(allowed)
	switch {
	case all.Unwell > 0 && (err != nil || all.Unwell >= all.Targets || verdict != blame.Acceptable):
		return fmt.Sprintf("it is unhealthy on %d of %s", all.Unwell, CountMachines(all.Targets))
	case all.Healthy == 0:
		return "no machine currently reports it healthy"
	}
	return ""
}
