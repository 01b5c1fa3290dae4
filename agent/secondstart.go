package agent

import (
	"context"
	"errors"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// deservesSecondStart reports whether a trial that ended with err is repeated at once. Good releases crash now and then,
// also during a trial, and on a canary or in a small fleet that one failure would revert them.
func (a *activation) deservesSecondStart(ctx context.Context, err error) bool {
	spec := &a.spec.Goal.Deploy
	if spec.Strategy.MaxFailed != starling.MaxFailedAuto || !errors.Is(err, proc.ErrExited) || ctx.Err() != nil {
		return false
	}
	if len(spec.Hooks.Pre) > 0 { // processes that it left running have ended with the first trial
		return false
	}
	a.log.Warn("the release exited during its trial; starting it once more", "error", a.vault.MaskError(err))
	return true
}
