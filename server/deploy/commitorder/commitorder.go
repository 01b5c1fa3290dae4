// Package commitorder chooses the pairs of commits to compare, in order to find deployments that take an app back to an
// older commit. Only a worker has the repository, so the caller asks one which pairs are out of order.
package commitorder

import (
	"cmp"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxReplaced bounds the pairs for one deployment.
const maxReplaced = 16

func commitOf(d *starling.Deployment) starling.DeployedCommit {
	return starling.DeployedCommit{Deployment: d.ID, Commit: cmp.Or(d.SHA, d.Ref)}
}

// succeededOrMay reports whether a deployment has succeeded, or still may.
func succeededOrMay(d *starling.Deployment) bool {
	return d.Order == "" && (d.Phase == starling.PhaseSucceeded || !d.Phase.Terminal())
}

// mayGoBack reports whether d could go back by accident. A rollback is meant to.
func mayGoBack(d *starling.Deployment) bool {
	return succeededOrMay(d) && d.RollbackOf == "" && commitOf(d).Commit != ""
}

// Replaced pairs d with the commits that it replaces: those of the deployments that it follows or has superseded, and
// that of the release before it. d need not be submitted yet. Both lists are the app's, newest first.
func Replaced(d *starling.Deployment, history []*starling.Deployment, releases []*starling.Release) (pairs []starling.OutOfOrder) {
	if !mayGoBack(d) {
		return nil
	}
	add := func(earlier starling.DeployedCommit) {
		if pair := (starling.OutOfOrder{Older: commitOf(d), Newer: earlier}); undecided(pair, d) && len(pairs) < maxReplaced {
			pairs = append(pairs, pair)
		}
	}
	for _, e := range history[indexOf(history, d)+1:] {
		ahead := !d.Phase.Terminal() && !e.Phase.Terminal() && e.Order == ""
		if ahead || e.SupersededBy != "" && e.SupersededBy == d.ID {
			add(commitOf(e))
		}
	}
	if d.ID != "" && d.Artifact.IsZero() { // its build will compare it with the release
		return pairs
	}
	for _, r := range releases {
		if d.Generation.IsZero() || r.Generation.Compare(d.Generation) < 0 {
			add(starling.DeployedCommit{Deployment: r.Deployment, Commit: r.SHA})
			break
		}
	}
	return pairs
}

// Overtaking pairs a submission with the unfinished deployments that it would follow or supersede. One with a higher
// priority is meant to go before them.
func Overtaking(d *starling.Deployment, history []*starling.Deployment) []starling.OutOfOrder {
	rivals := slices.DeleteFunc(slices.Clone(history), func(e *starling.Deployment) bool { return e.Priority < d.Priority || e.RollbackOf != "" })
	return Replaced(d, rivals, nil)
}

// Replacing pairs d with the deployment that has superseded it or follows it, if there is one.
func Replacing(d *starling.Deployment, history []*starling.Deployment) []starling.OutOfOrder {
	if !succeededOrMay(d) && d.SupersededBy == "" {
		return nil
	}
	for _, next := range slices.Backward(history[:max(0, indexOf(history, d))]) {
		if !succeededOrMay(next) {
			continue
		}
		if pair := (starling.OutOfOrder{Older: commitOf(next), Newer: commitOf(d)}); mayGoBack(next) && undecided(pair, next) {
			return []starling.OutOfOrder{pair}
		}
		break
	}
	return nil
}

func indexOf(history []*starling.Deployment, d *starling.Deployment) int {
	return slices.IndexFunc(history, func(e *starling.Deployment) bool { return e.ID == d.ID })
}

// undecided reports whether a pair needs a worker. Usually the later deployment's build has shown that it goes forward.
func undecided(pair starling.OutOfOrder, later *starling.Deployment) bool {
	log := later.Commits
	forward := log != nil && log.Since == pair.Newer.Commit && len(log.Commits) > 0
	return !forward && pair.Newer.Commit != "" && pair.Newer.Commit != pair.Older.Commit
}

// Recorded returns those of d's pairs that its build has shown to be out of order.
func Recorded(d *starling.Deployment, pairs []starling.OutOfOrder) []starling.OutOfOrder {
	log := d.Commits
	if log == nil || log.Problem != "" || log.Removed == 0 || len(log.Commits)+log.Omitted > 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(pairs), func(p starling.OutOfOrder) bool { return p.Newer.Commit != log.Since })
}
