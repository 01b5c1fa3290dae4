package server

import (
	"context"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/route"
)

// allRegionsAt checks that every other region supports a level. Its error completes a sentence, beginning with
// "once". app only fills the request, and need not exist.
func (s *Server) allRegionsAt(ctx context.Context, level int, app string) error {
	v := s.cfg.FSM.View()
	for _, region := range slices.DeleteFunc(s.otherRegions(v), v.Lost) {
		switch w, err := route.Call(ctx, s.Router, region, rpc.RouteWhereabouts, rpc.MoveAsk{App: app}); {
		case err != nil:
			return fmt.Errorf("once region %s confirms that it is upgraded (%w)", region, err)
		case w.Level < level:
			return fmt.Errorf("once all servers of region %s are upgraded", region)
		}
	}
	return nil
}

// checkTeams refuses the first use of a restriction that a region of an older release would ignore. before is the
// payload that stored the present state, or nil. Later changes work while a region is unreachable.
func (s *Server) checkTeams(ctx context.Context, before, payload any) error {
	if !raftfsm.NeedsTeams(payload) || raftfsm.NeedsTeams(before) {
		return nil
	}
	if err := s.allRegionsAt(ctx, raftfsm.LevelTeams, "any"); err != nil {
		return fmt.Errorf("%w: private, inspect, machine_tags, exclude_pusher and stop can be used %v", starling.ErrConflict, err)
	}
	return nil
}
