package raftfsm

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// failedRollbackPrefix precedes the cause of a rollback's failure. It says what machines still run and, if a hook failed,
// how to skip it. It is called after any revert of the goal.
func (t *tx) failedRollbackPrefix(d *starling.Deployment, cause string) string {
	text := "the rollback failed: the bad release is still running on machines that have not switched"
	if rel := t.release(d.App); rel != nil && !d.RevertedTo.IsZero() && rel.Deployment != d.RollbackOf {
		text = fmt.Sprintf("the rollback failed: release %d (artifact %s) is still running", rel.Generation.Number(), rel.Artifact.Short())
		if rel.Deploy.Targets == starling.StoppedTargets {
			text = "the rollback failed: the app is still stopped"
		}
	}
	_, hooks := d.Spec.Deploy.Hooks.ForRollback(&starling.Hooks{}, true)
	if to := t.releaseOf(d.App, d.RollbackOf); to != nil && len(hooks) > 0 && t.causedByHook(d, cause) {
		text += fmt.Sprintf(". Run `starling rollback %s --to %d --skip-hooks`, or list the hook in skip_on_rollback and apply the app file", d.App, to.Generation.Number())
	}
	return text + ". Cause: "
}

// machineHookRE matches the label that agents of every release put before a hook's error. They report failures only as text.
var machineHookRE = regexp.MustCompile(`(^|: )(pre|post)-hook(: | \[)`)

// causedByHook reports whether d fails because a hook has failed, or a worker's hook is unfinished at the deadline.
func (t *tx) causedByHook(d *starling.Deployment, cause string) bool {
	if t.meta.Level < levelHookCause {
		return strings.Contains(cause, "hook") // a replay must store the same reason
	}
	overdue := !t.now.Before(d.Deadline)
	for i := range d.Hooks {
		h := &d.Hooks[i]
		if h.State == starling.HookFailed || overdue && (h.State == starling.HookRunning || HookReady(d, h)) {
			return true
		}
	}
	return machineHookRE.MatchString(cause)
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

// RollbackSpec returns the spec that a rollback would deploy now, without the hooks that it skips. It returns false if
// the rollback would be refused.
func (v View) RollbackSpec(p *Submit) (starling.DeploySpec, bool) {
	d, err := v.PlanRollback(p)
	if err != nil {
		return starling.DeploySpec{}, false
	}
	return d.Spec.Deploy, true
}
