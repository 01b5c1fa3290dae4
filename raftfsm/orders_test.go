package raftfsm

import (
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestStopIsRepeatedOnlyIfItHasNotReachedMachines(t *testing.T) {
	for _, c := range []struct {
		level int
		stage starling.Stage
		want  error
	}{{6, starling.StageActivate, starling.ErrConflict}, {6, starling.StageFetch, nil}, {5, starling.StageFetch, starling.ErrConflict}} {
		w := playAtLevel(t, c.level, "v1 stop")
		g := *goalOf(t, w.driver, "web")
		g.Stage = c.stage
		w.edit(func(t *tx) { put(t, tableGoals, nil, &row[starling.Goal]{rec: &g, mod: t.index}) })
		wantError(t, fmt.Sprint(c), w.leave("stop:queued"), c.want)
	}
}

func TestStopThatCancelsTheFirstDeploymentMakesNoRelease(t *testing.T) {
	for _, c := range []struct {
		level    int
		story    string
		releases int
	}{
		{6, "v1:canary stop-now roll-out done", 0},
		{5, "v1:canary stop-now roll-out done", 1},
		{6, "v1 archive=d1 stop", 2},
	} {
		wantEqual(t, fmt.Sprint(c), len(playAtLevel(t, c.level, c.story).fsm.View().Releases("web")), c.releases)
	}
}
