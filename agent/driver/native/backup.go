package native

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/base/retry"
)

// minBackupPause is the shortest restart delay that is worth the start of a backup keeper.
const minBackupPause = 50 * time.Millisecond

// backupFunc starts a backup keeper: see proc.KeeperOrder.Backup. It returns nil if the process must not restart without the agent.
type backupFunc func(cmd proc.Command, pause time.Duration) (*proc.Process, error)

// awaitRestart waits for the restart delay of a crashed process, whose keeper has exited with it. If the agent stops
// or is killed meanwhile, a backup keeper does the restart.
func (s *service) awaitRestart(ctx context.Context, pause time.Duration) error {
	due := time.Now().Add(pause)
	var keeper *proc.Process
	if s.backup != nil && pause >= minBackupPause {
		var err error
		if keeper, err = s.backup(s.cmd, pause); err != nil {
			s.log.Warn("the release is restarted only if the agent keeps running", "error", err)
		}
	}
	err := retry.Sleep(ctx, time.Until(due))
	switch {
	case keeper == nil:
	case err != nil && s.leaves.Load():
		keeper.LeaveKept()
	default:
		keeper.Dismiss()
	}
	return err
}
