package deploy

import (
	"context"
	"fmt"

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

// checkWaveCounts rejects an app's first use of machine counts as wave sizes while a region is too old to run them
// after a takeover.
func (s *Service) checkWaveCounts(ctx context.Context, app *starling.App) error {
	v := s.replica.View()
	if old, ok := v.App(app.Name); !app.Deploy.Strategy.HasCounts() || ok && old.Deploy.Strategy.HasCounts() {
		return nil
	}
	if err := s.replica.AllRegionsAt(ctx, raftfsm.LevelExactWaves, app.Name); err != nil {
		return fmt.Errorf("%w: waves can be given as counts %v; use percentages until then", starling.ErrConflict, err)
	}
	return nil
}
