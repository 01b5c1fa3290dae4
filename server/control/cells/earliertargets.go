package cells

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// absenceNoticedWithin is how long a cell may take to notice that a machine is dead.
const absenceNoticedWithin = 30 * time.Second

// maxEarlierDeployments bounds the search for an app's earlier targets.
const maxEarlierDeployments = 100

// earlierTargets are machines that ran an app, or a deleted one of its name, until a deployment with other targets ended.
type earlierTargets struct {
	selector starling.AnyOf
	until    time.Time
}

func earlierTargetsOf(v raftfsm.View, app string) (all []earlierTargets) {
	var until time.Time
	seen := map[string]bool{starling.StoppedTargets: true}
	for _, d := range v.Deployments(starling.DeploymentFilter{App: app, Limit: maxEarlierDeployments}) { // newest first
		if text := d.Spec.Deploy.Placement(); !d.WaveAt.IsZero() && !seen[text] && !until.IsZero() {
			seen[text] = true
			if sel, err := starling.StoredSelector(text); err == nil { // validated at submission
				all = append(all, earlierTargets{starling.AnyOf{sel}, until})
			}
		}
		if d.Phase == starling.PhaseSucceeded && d.Order != starling.OrderCatchUp {
			until = d.EndedAt
		}
	}
	return all
}

// restoreSeen records when a leader learned that an app's home was restored. The lost deployments may have had any targets.
type restoreSeen struct {
	restores uint64    // the upper half of the goal's sequence, which each restore raises
	at       time.Time // zero: no restore is recent
}

// noteRestore returns the updated record of an app. A new leader considers a restore recent until the app's next release.
func noteRestore(v raftfsm.View, g *starling.Goal, known map[string]restoreSeen, now time.Time) restoreSeen {
	seen := restoreSeen{restores: g.Generation.Sequence >> 32}
	before, ok := known[g.App]
	if ok && before.restores == seen.restores {
		return before
	}
	if d, recorded := v.Deployment(g.Deployment); seen.restores > 0 && (ok || !recorded || d.Generation.Sequence>>32 < seen.restores) {
		seen.at = now
	}
	return seen
}
