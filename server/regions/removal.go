package server

import (
	"context"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

// RemoveRegion implements httpapi.Backend.
func (s *Server) RemoveRegion(ctx context.Context, actor, region string) (*starling.RemovedRegion, error) {
	t := s.leaderTerm()
	if t == nil {
		return nil, fmt.Errorf("remove a region: %w", starling.ErrNotLeader)
	}
	if v := s.cfg.FSM.View(); !slices.Contains(v.RemovedRegions(), region) {
		if region != s.cfg.Region && !slices.Contains(s.otherRegions(v), region) {
			return nil, fmt.Errorf("region %.80q: %w", region, starling.ErrNotFound)
		}
		if err := t.removeRegion(ctx, actor, region); err != nil {
			return nil, err
		}
	}
	return &starling.RemovedRegion{Name: region, Index: s.cfg.FSM.View().MirrorIndex(region)}, nil
}

func (t *term) removeRegion(ctx context.Context, actor, region string) error {
	if st, _ := t.state.Dirs.Status(region, t.now()); st.Seen {
		return fmt.Errorf("%w: region %s responded within the last %s: stop its servers first", starling.ErrConflict, region, control.RegionSeenWithin)
	}
	if t.now().Sub(t.state.Since) < control.RegionSeenWithin {
		return fmt.Errorf("%w: this region's leader is new: try again in %s", starling.ErrUnavailable, control.RegionSeenWithin)
	}
	if _, err := t.s.propose(ctx, actor, raftfsm.TypeRegionRemove, raftfsm.RegionRemove{Name: region}); err != nil {
		return err
	}
	t.state.Dirs.Forget(region)
	t.s.cfg.Logger.Warn("removed a region", "other", region, "actor", actor)
	return nil
}

// adoptRemovals repeats the removals that another region lists. What is refused now is tried again with its next batch.
func (t *term) adoptRemovals(ctx context.Context, from string, removed []string) {
	for _, region := range removed[:min(len(removed), control.MaxRegions)] {
		if region == from || !slices.Contains(t.s.otherRegions(t.s.cfg.FSM.View()), region) {
			continue
		}
		if err := t.removeRegion(ctx, "region:"+from, region); err != nil {
			t.s.cfg.Logger.Debug("cannot remove a region yet", "other", region, "err", err)
		}
	}
}

// RevokeTokenCopy implements httpapi.Backend.
func (s *Server) RevokeTokenCopy(ctx context.Context, actor, id string) error {
	_, err := s.propose(ctx, actor, raftfsm.TypeTokenRevokeCopy, raftfsm.TokenRevoke{ID: id})
	return err
}
