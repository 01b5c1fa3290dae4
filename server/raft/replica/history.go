package replica

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/raftfsm"
)

const (
	historyEvery      = time.Second // between two searches for deployments to archive
	historyRetryAfter = time.Minute // after an error
)

// keepHistory archives the deployments that ended long ago, and drops the archived ones that exceed the retention.
func (t *Term) keepHistory(ctx context.Context) error {
	told := "" // the last error, which is logged only once
	for {
		pause := historyEvery
		for {
			more, err := t.ArchiveNext(ctx)
			if err != nil && ctx.Err() == nil {
				if told != err.Error() {
					told = err.Error()
					t.r.Logger.Warn("cannot archive deployments; retrying", "err", err)
				}
				pause = historyRetryAfter
			}
			if err != nil || !more {
				break
			}
		}
		if err := retry.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// ArchiveNext commits one command that archives or drops deployments. It returns false if none was due.
func (t *Term) ArchiveNext(ctx context.Context) (bool, error) {
	typ, payload, err := t.r.configuredHistory().Next(t.r.View(), t.r.Region, t.Now())
	if err != nil || payload == nil {
		return false, err
	}
	cmd, err := raftfsm.NewCommand(typ, t.Now(), t.Actor(), payload)
	if err != nil {
		return false, err
	}
	results, err := t.r.Commit(ctx, cmd)
	if err != nil {
		return false, err
	}
	return true, results[0].Err
}
