package raftfsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// LevelSkipHooks is the level from which rollbacks can skip hooks.
const LevelSkipHooks = 5

// skipsHooks reports whether a command needs LevelSkipHooks.
func skipsHooks(payload any) bool {
	lists := func(d *starling.DeploySpec) bool { return len(d.Hooks.SkippedOnRollback()) > 0 }
	switch p := payload.(type) {
	case Submit:
		return p.SkipHooks
	case AppApply:
		return lists(&p.App.Deploy)
	case Mirror:
		return slices.ContainsFunc(p.Batch.Apps, func(a *starling.App) bool { return a != nil && lists(&a.Deploy) }) ||
			slices.ContainsFunc(p.Batch.Releases, func(r *starling.Release) bool { return r != nil && lists(&r.Deploy) })
	}
	return false
}

// failedRollbackReason puts what machines are left with, and the way past a hook, before the cause
// of a rollback's failure. It is called after the goal was reverted, if it is.
func (t *tx) failedRollbackReason(d *starling.Deployment, cause string) string {
	text := "the rollback failed: the bad release is still running on machines that have not switched"
	if rel := t.release(d.App); rel != nil && !d.RevertedTo.IsZero() && rel.Deployment != d.RollbackOf {
		text = fmt.Sprintf("the rollback failed: release %d (artifact %s) is still running", rel.Generation.Number(), rel.Artifact.Short())
		if rel.Deploy.Targets == starling.StoppedTargets {
			text = "the rollback failed: the app is still stopped"
		}
	}
	// Machines and the leader report failed or overdue hooks only as text.
	_, hooks := d.Spec.Deploy.Hooks.ForRollback(&starling.Hooks{}, true)
	if to := t.releaseOf(d.App, d.RollbackOf); to != nil && len(hooks) > 0 && strings.Contains(cause, "hook") {
		text += fmt.Sprintf(". Run `starling rollback %s --to %d --skip-hooks`, or list the hook in skip_on_rollback and apply the app file", d.App, to.Generation.Number())
	}
	return text + ". Cause: " + cause
}

// withOriginalHooks returns s with the hooks of the release that it restores, if that is still kept.
// The release that a rollback makes lacks the hooks that it skipped.
func (r reader) withOriginalHooks(app string, original starling.Generation, s starling.DeploySpec) starling.DeploySpec {
	for rel := range scanBack[starling.Release](r, tableReleases, byID, strKey(app)) {
		if rel.rec.Generation == original {
			s.Hooks = rel.rec.Deploy.Hooks
			break
		}
	}
	return s
}
