package control

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// progressOfDeployment returns what a follower is told of a deployment.
func (w *world) progressOfDeployment(id string) starling.DeploymentProgress {
	w.t.Helper()
	all, _ := w.leader.ProgressSince(w.view(), 0, w.Now)
	i := slices.IndexFunc(all, func(p starling.DeploymentProgress) bool { return p.Deployment == id })
	if i < 0 {
		w.t.Fatalf("%s is not among %+v", id, all)
	}
	return all[i]
}

func TestARegionThatIsSilentForTenSecondsIsShownSoAndLosesItsRemarks(t *testing.T) {
	w := newWorld(t, 1)
	west := w.addRegion("west", 1)
	west.allMachines(func(g *starling.Goal, r *starling.MachineReport) {
		keepsActivating(g, r)
		r.Remark = starling.Remark{Cause: starling.CauseStarting, Text: "the port is closed"}
	})
	id := w.deploy("web")
	w.settle()
	west.cutOff = true
	w.advance(9 * time.Second)
	wantText(t, w.why(id), "Machine west/west-1: the port is closed.")
	if p := w.progressOfDeployment(id); p.Regions[1].SilentMS != 0 || len(p.Remarks) != 1 {
		t.Errorf("after 9 s: %+v", p)
	}
	w.advance(time.Second)
	wantText(t, w.why(id), "!the port is closed", "--skip-unreachable")
	if p := w.progressOfDeployment(id); p.Regions[1].SilentMS != 10_000 || len(p.Remarks) != 0 {
		t.Errorf("after 10 s: %+v", p)
	}
}

func TestCellsAreListedOnceADeploymentHasAGoal(t *testing.T) {
	w := newWorld(t, 1)
	if _, err := w.leader.DeploymentCells(w.view(), "d1", w.Now); !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("before its submission: %v", err)
	}
	id := w.deploy("web")
	for want, phase := range []starling.Phase{starling.PhaseQueued, starling.PhaseStaging} {
		w.reach(id, phase)
		if cells, err := w.leader.DeploymentCells(w.view(), id, w.Now); err != nil || len(cells) != want {
			t.Errorf("%s: %+v, %v", phase, cells, err)
		}
	}
}
