package server

import (
	"context"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// wantsExactWaves reports whether a submission may roll out in several waves. Others must not raise
// the region's level, which would prevent a downgrade.
func wantsExactWaves(v raftfsm.View, sub *raftfsm.Submit) bool {
	if sub.Rollback || sub.AtOnce {
		return false
	}
	app, ok := v.App(sub.App)
	return v.Level() >= raftfsm.LevelExactWaves || ok && len(app.Deploy.Strategy.Waves) > 1
}

// checkWaveCounts refuses an app's first wave that is a count while a region could not run it after a takeover.
func (s *Server) checkWaveCounts(ctx context.Context, app *starling.App) error {
	v := s.cfg.FSM.View()
	if old, ok := v.App(app.Name); !app.Deploy.Strategy.HasCounts() || ok && old.Deploy.Strategy.HasCounts() {
		return nil
	}
	for _, region := range slices.DeleteFunc(s.otherRegions(v), v.Lost) {
		switch w, err := askOfMove(ctx, s, region, (*rpc.Client).Whereabouts, rpc.MoveAsk{App: app.Name}); {
		case err != nil:
			return fmt.Errorf("%w: waves can be counts once region %s confirms that it is upgraded; use percentages until then: %v", starling.ErrConflict, region, err)
		case w.Level < raftfsm.LevelExactWaves:
			return fmt.Errorf("%w: waves can be counts once all servers of region %s are upgraded; use percentages until then", starling.ErrConflict, region)
		}
	}
	return nil
}
