package deploy

import (
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// spareQueue keeps a submission from superseding queued deployments in two cases. An ordinary submission supersedes no
// hotfix. An urgent one that passes a held deployment also passes the queued ones, so that the newest of them
// still runs if it fails.
func (s *Service) spareQueue(v raftfsm.View, sub *raftfsm.Submit) {
	t, active := s.replica.LeaderTerm(), v.ActiveOf(sub.App)
	if t == nil || !sub.Supersede || sub.Rollback {
		return
	}
	queuedHotfix := func(d *starling.Deployment) bool {
		return d.Phase == starling.PhaseQueued && d.IgnoreFreeze != nil && d.PassedBy == ""
	}
	passes := (sub.IgnoreFreeze || sub.Priority > 0) && t.State.HoldsAny(v, active, t.Now())
	if !sub.IgnoreFreeze && (sub.Priority == 0 || passes) && slices.ContainsFunc(active, queuedHotfix) {
		sub.Supersede = false
	} else {
		sub.PassQueue = passes
	}
}

// hotfixWarnings warns if d replaces a hotfix whose commit it lacks, or may lack. That is not an error, because a
// cherry-picked fix has another hash.
func hotfixWarnings(v raftfsm.View, d *starling.Deployment) []string {
	rel := previousRelease(v, d)
	if rel == nil || rel.Artifact == d.Artifact || d.Kind() != starling.KindDeploy || d.Phase.Terminal() && d.Phase != starling.PhaseSucceeded {
		return nil
	}
	hotfix, ok := v.Deployment(rel.Deployment)
	if !ok || hotfix.Kind() != starling.KindDeploy || hotfix.IgnoreFreeze == nil && hotfix.Priority == 0 {
		return nil
	}
	const advice = "unless it has the same change, merge the hotfix and deploy again"
	if log := d.Commits; log != nil && log.Problem == "" && log.Since == rel.SHA && rel.SHA != "" {
		if log.Removed == 0 {
			return nil
		}
		return []string{fmt.Sprintf("it replaces hotfix %s and lacks %d of its commits: %s", hotfix.ID, log.Removed, advice)}
	}
	if a, ok := v.Artifact(d.Artifact); ok && a.CreatedAt.Before(hotfix.CreatedAt) {
		return []string{fmt.Sprintf("it replaces hotfix %s with files that were built before that: %s", hotfix.ID, advice)}
	}
	return nil
}
