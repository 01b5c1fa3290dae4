package raftfsm

import (
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestGoalSaysIfOneMachineServesTheAppsHosts(t *testing.T) {
	for _, c := range []struct {
		hosts    []string
		machines int
		want     bool
	}{{[]string{"a.example"}, 1, true}, {[]string{"a.example"}, 2, false}, {nil, 1, false}} {
		w := playWatched(t, "")
		w.apply(func(d *starling.DeploySpec) { d.Hosts = c.hosts })
		w.play(t, "v1:queued").toStaging("d1")
		w.do(TypeAdvance, Advance{ID: "d1", From: starling.PhaseStaging, To: starling.PhaseRollingOut, Counts: starling.Counts{Target: c.machines}})
		wantEqual(t, fmt.Sprint(c), goalOf(t, w.driver, "web").Lone, c.want)
	}
}

func TestPassedWaveRecordsItsHealthyMachinesFromLevel5(t *testing.T) {
	for _, c := range []struct {
		level, healthy int
		want           []starling.PassedWave
	}{{5, 3, []starling.PassedWave{{Wave: 0, Healthy: 3}}}, {5, 0, nil}, {4, 3, nil}} {
		d := playAtLevel(t, c.level, "waves v1:canary").do(TypeWave, Wave{ID: "d1", Wave: 1, Healthy: c.healthy}).Deployment
		wantEqual(t, fmt.Sprint(c), d.PassedWaves, c.want)
	}
}

func TestNextWaveWaitsForTheVerdict(t *testing.T) {
	wantError(t, "the second wave", playWatched(t, "waves v1:canary").attempt(TypeWave, Wave{ID: "d1", Wave: 1}), starling.ErrConflict)
}
