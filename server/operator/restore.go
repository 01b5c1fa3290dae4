package operator

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/auth/secrets"
	"github.com/starlingdeploy/starling/server/raft/reconnect"
	"github.com/starlingdeploy/starling/server/routing/route"
)

// RestoreSnapshot implements httpapi.Operator. It reads the whole snapshot and checks it
// before anything changes.
func (s *Service) RestoreSnapshot(ctx context.Context, actor string, rd io.Reader) (*starling.SnapshotInfo, error) {
	if !s.replica.Raft.IsLeader() {
		return nil, fmt.Errorf("restore: %w", starling.ErrNotLeader)
	}
	backup, err := raftfsm.ReadBackup(rd, s.replica.Region)
	if err != nil {
		return nil, err
	}
	resume := s.replica.Trail.PauseCommits()
	defer resume()
	view, changes, err := s.planRestore(ctx, actor, backup)
	if err != nil {
		return nil, err
	}
	s.replica.Logger.Warn("replacing the region's state with a snapshot", "actor", actor, "index", view.Index())
	if view, err = s.replica.Trail.Restore(ctx, actor, view); err != nil {
		return nil, err
	}
	info, err := view.Summary()
	info.Changes = changes
	return &info, err
}

// PreviewRestore implements httpapi.Operator.
func (s *Service) PreviewRestore(ctx context.Context, actor string, rd io.Reader) (*starling.SnapshotInfo, error) {
	if !s.replica.Raft.IsLeader() {
		return nil, fmt.Errorf("restore: %w", starling.ErrNotLeader)
	}
	backup, err := raftfsm.ReadBackup(rd, s.replica.Region)
	if err != nil {
		return nil, err
	}
	view, changes, err := s.planRestore(ctx, actor, backup)
	if err != nil {
		return nil, err
	}
	info, err := view.Summary()
	info.Changes = changes
	return &info, err
}

// planRestore merges a backup with everything committed so far.
func (s *Service) planRestore(ctx context.Context, actor string, b raftfsm.Backup) (raftfsm.View, []starling.RestoreChange, error) {
	if err := s.replica.Raft.Barrier(ctx); err != nil {
		return raftfsm.View{}, nil, fmt.Errorf("restore: %w", err)
	}
	live := s.replica.View()
	var orphans []starling.RestoreChange
	var seen uint64
	if s.replica.ToCells != nil {
		orphans, seen = reconnect.Orphans(ctx, s.replica.ToCells, b.View, live, s.replica.OwnServers())
	}
	if live.StartedAfter(b) {
		seen = max(seen, s.highestIndexSeen(ctx, live))
	}
	next, changes, err := s.replica.View().AboveEarlierServers(b, seen, s.replica.Now()).Restore(b, s.replica.Now(), actor)
	if err != nil {
		return next, nil, err
	}
	unreadable, err := secrets.Unreadable(next, s.replica.Sealer)
	return next, slices.Concat(changes, unreadable, orphans), err
}

// highestIndexSeen asks machines and other regions for the last index that they have of this region's earlier servers.
// Those that do not answer are left out.
func (s *Service) highestIndexSeen(ctx context.Context, live raftfsm.View) uint64 {
	regions := s.replica.OtherRegions(live)
	seen := make([]uint64, len(regions)+1)
	var wg sync.WaitGroup
	for i, region := range regions {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, route.StatusWithin)
			defer cancel()
			status, err := rpc.NewClient(s.replica.Router.ToRegion(region, nil)).Status(ctx)
			if err != nil {
				s.replica.Logger.Warn("a region does not answer before the restore", "other", region, "err", err)
			}
			seen[i] = status.CallerIndex
		})
	}
	if s.replica.ToCells != nil {
		var cells []string
		for _, c := range live.Cells() {
			cells = append(cells, c.Name)
		}
		_, seen[len(regions)] = reconnect.Tell(ctx, s.replica.ToCells, live, cells, reconnect.Feed{})
	}
	wg.Wait()
	return slices.Max(seen)
}
