package server

import (
	"context"
	"sync"

	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/server/reconnect"
)

// callSilentCells tells cells that do not report where the servers are.
func (t *term) callSilentCells(ctx context.Context) error {
	for t.s.toCells != nil && retry.Sleep(ctx, reconnect.Interval) == nil {
		var silent []string
		for _, c := range t.s.Cells() {
			if c.Machines > 0 && len(c.Speakers) == 0 {
				silent = append(silent, c.Name)
			}
		}
		feed, _ := t.s.feed.newer(rpc.FeedCursor{})
		if len(silent) == 0 || feed.Signed == nil {
			continue
		}
		var beside sync.WaitGroup
		for _, addr := range reconnect.Beside(t.s.cfg.Members.Members()) {
			beside.Go(func() { _, _ = reconnect.Push(ctx, t.s.toCells, addr, feed.Signed) }) // many hosts have none
		}
		failed, _ := reconnect.Tell(ctx, t.s.toCells, t.s.cfg.FSM.View(), silent, feed.Signed)
		for cell, err := range failed {
			t.s.cfg.Logger.Debug("cannot reach a silent cell", "cell", cell, "error", err)
		}
		beside.Wait()
	}
	return nil
}
