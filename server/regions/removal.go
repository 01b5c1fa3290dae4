package regions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/bounds"
	"github.com/starlingdeploy/starling/server/raft/removal"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/route"
)

// RemoveRegion implements httpapi.Regions.
func (s *Service) RemoveRegion(ctx context.Context, actor, region string) (*starling.RemovedRegion, error) {
	t := s.replica.LeaderTerm()
	if t == nil {
		return nil, fmt.Errorf("remove a region: %w", starling.ErrNotLeader)
	}
	if v := s.replica.View(); !slices.Contains(v.RemovedRegions(), region) {
		if region != s.replica.Region && !slices.Contains(s.replica.OtherRegions(v), region) {
			return nil, fmt.Errorf("region %.80q: %w", region, starling.ErrNotFound)
		}
		if err := s.removeRegion(ctx, t, actor, region); err != nil {
			return nil, err
		}
	}
	return &starling.RemovedRegion{Name: region, Index: s.replica.View().MirrorIndex(region)}, nil
}

func (s *Service) removeRegion(ctx context.Context, t *replica.Term, actor, region string) error {
	if st, _ := t.State.Dirs.Status(region, t.Now()); st.Seen {
		return fmt.Errorf("%w: region %s responded within the last %s: stop its servers first", starling.ErrConflict, region, bounds.RegionSeenWithin)
	}
	if t.Now().Sub(t.State.Since) < bounds.RegionSeenWithin {
		return fmt.Errorf("%w: this region's leader is new: try again in %s", starling.ErrUnavailable, bounds.RegionSeenWithin)
	}
	if _, err := s.replica.Propose(ctx, actor, raftfsm.TypeRegionRemove, raftfsm.RegionRemove{Name: region}); err != nil {
		return err
	}
	t.State.Dirs.Forget(region)
	s.replica.Logger.Warn("removed a region", "other", region, "actor", actor)
	return nil
}

// removedFloors returns rpc.Directory.Removed.
func removedFloors(v raftfsm.View) map[string]uint64 {
	floors := map[string]uint64{}
	for _, region := range v.RemovedRegions() {
		removal, _ := v.RegionRemoval(region)
		floors[region] = removal.Floor
	}
	return floors
}

// adoptRemovals applies the region removals that another region lists. Rejected ones are retried with its next batch.
func (s *Service) adoptRemovals(ctx context.Context, t *replica.Term, from string, removed map[string]uint64) {
	v := s.replica.View()
	for _, region := range s.replica.OtherRegions(v) {
		floor, listed := removed[region]
		if foundedAgain := v.MirrorFloor(region) > floor; !listed || foundedAgain || region == from {
			continue
		}
		if err := s.removeRegion(ctx, t, "region:"+from, region); err != nil {
			s.replica.Logger.Debug("cannot remove a region yet", "other", region, "err", err)
		}
	}
}

const removalPoll = 5 * time.Second

// WatchRemoval returns a field error once another region says that this one was removed or is a duplicate, and records that in list,
// which may be nil. Every server asks for itself, because it accepts tokens even without a leader.
func (s *Service) WatchRemoval(ctx context.Context, list *removal.List) error {
	for {
		g, asking := errgroup.WithContext(ctx)
		for _, region := range s.replica.OtherRegions(s.replica.View()) {
			g.Go(func() error { return s.checkRemovalAt(asking, region) })
		}
		if why := s.duplicate.Load(); why != nil {
			g.Go(func() error { return *why })
		}
		if err := g.Wait(); err != nil {
			if list != nil {
				err = errors.Join(err, list.Add(list.ID()))
			}
			return err
		}
		if err := retry.Sleep(ctx, removalPoll); err != nil {
			return err
		}
	}
}

// checkRemovalAt fails only if a region has removed this one.
func (s *Service) checkRemovalAt(ctx context.Context, region string) error {
	ctx, cancel := context.WithTimeout(ctx, route.RegionCallWithin)
	defer cancel()
	status, err := rpc.NewClient(s.replica.Router.ToRegion(region, nil)).Status(ctx)
	if err != nil {
		s.replica.Logger.Debug("cannot ask a region whether it has removed this one", "other", region, "err", err)
		return nil
	}
	if status.Region != region || !s.replica.View().RemovedBy(raftfsm.RegionRemoval(status.RegionRemoval)) {
		return nil
	}
	return starling.Invalidf("region", "%s was removed from the cluster at %s, according to region %s: uninstall this server",
		s.replica.Region, status.RegionRemoval.At.Format(time.RFC3339), region)
}
