package deploy

import (
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// sparesQueue reports whether a submission must not supersede the app's queued deployments. A freeze would hold it in place of
// a queued hotfix; or it is a hotfix, which replaces those that it passes only if it succeeds.
func (s *Service) sparesQueue(v raftfsm.View, sub *raftfsm.Submit) bool {
	active := v.ActiveOf(sub.App)
	queuedHotfix := func(d *starling.Deployment) bool {
		return d.Phase == starling.PhaseQueued && d.IgnoreFreeze != nil && d.PassedBy == ""
	}
	if !sub.IgnoreFreeze && slices.ContainsFunc(active, queuedHotfix) {
		return true
	}
	t := s.replica.LeaderTerm()
	return t != nil && (sub.IgnoreFreeze || sub.Priority > 0) && t.State.HoldsAny(v, active, t.Now())
}

// hotfixWarnings says that d lacks commits of the hotfix that it replaces. That is no error, since a cherry-pick has another hash.
func hotfixWarnings(v raftfsm.View, d *starling.Deployment) []string {
	if d.Commits == nil || d.Commits.Removed == 0 || d.Kind() != starling.KindDeploy || d.Phase.Terminal() && d.Phase != starling.PhaseSucceeded {
		return nil
	}
	rel := previousRelease(v, d)
	if rel == nil || rel.SHA != d.Commits.Since {
		return nil
	}
	hotfix, ok := v.Deployment(rel.Deployment)
	if !ok || hotfix.Kind() != starling.KindDeploy || hotfix.IgnoreFreeze == nil && hotfix.Priority == 0 {
		return nil
	}
	return []string{fmt.Sprintf("it replaces hotfix %s (%.12s) and lacks %d of its commits: unless it has the same change, merge the hotfix and deploy again",
		hotfix.ID, rel.SHA, d.Commits.Removed)}
}
