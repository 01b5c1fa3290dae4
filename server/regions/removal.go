package regions

import (
	"context"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/raft/replica"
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
		return fmt.Errorf("%w: region %s responded within the last %s: stop its servers first", starling.ErrConflict, region, control.RegionSeenWithin)
	}
	if t.Now().Sub(t.State.Since) < control.RegionSeenWithin {
		return fmt.Errorf("%w: this region's leader is new: try again in %s", starling.ErrUnavailable, control.RegionSeenWithin)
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
