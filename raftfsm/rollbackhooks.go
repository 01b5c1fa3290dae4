package raftfsm

import (
	"fmt"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// failedRollbackReason prefixes the cause of a rollback's failure with what machines still run and, if a hook failed,
// how to skip it. It is called after any revert of the goal.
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
