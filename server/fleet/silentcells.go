package fleet

import (
	"context"
	"encoding/json"
	"sync"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/server/raft/reconnect"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// callSilentCells sends the servers' addresses to cells that do not report, and to absent machines of the others.
func (s *Service) callSilentCells(ctx context.Context, t *replica.Term) error {
	for s.replica.ToCells != nil && retry.Sleep(ctx, reconnect.Interval) == nil {
		var silent []string
		for _, c := range s.Cells() {
			if c.Machines > 0 && len(c.Speakers) == 0 {
				silent = append(silent, c.Name)
			}
		}
		addrs := reconnect.Absent(t.State.Cells.Unseen())
		if len(silent) > 0 {
			addrs = append(addrs, reconnect.Beside(s.replica.Members.Members())...)
		}
		feed := reconnect.Feed{Signed: s.wholeFeed, Bytes: s.GoalBytes(), ServersAt: s.feed.serversAt.Load()}
		feed.Permits = func(ctx context.Context, addr string) error { return s.checkMachineAt(ctx, t, silent, addr) }
		var beside sync.WaitGroup
		for _, addr := range addrs {
			beside.Go(func() { _, _ = feed.Send(ctx, s.replica.ToCells, addr) }) // most of these are down, or run no machine agent
		}
		if len(silent) > 0 {
			failed, _ := reconnect.Tell(ctx, s.replica.ToCells, s.replica.View(), silent, feed)
			for cell, err := range failed {
				s.replica.Logger.Debug("cannot reach a silent cell", "cell", cell, "error", err)
			}
		}
		beside.Wait()
	}
	return nil
}

// wholeFeed returns the newest signed feed, or nil if there is none.
func (s *Service) wholeFeed() json.RawMessage {
	r, _, err := s.feed.newer(rpc.FeedCursor{})
	if err != nil {
		s.replica.Logger.Error("cannot encode the goals for silent machines", "error", err)
	}
	return r.Signed
}
