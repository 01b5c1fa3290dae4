package agent

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestMissedReleaseRunsWhileTheNextDeploymentWaits(t *testing.T) {
	r, m := sharing(t)
	r.leader.setGoal(goal(1, r.push(versionFiles("v1", "ok")), running(t)))
	m.await(1, starling.MachineHealthy)
	missed := r.push(versionFiles("v2", "ok"))
	r.leader.setGoal(waitingAfter(t, missed, r.push(versionFiles("v3", "ok"))))
	testenv.Until(t, time.Minute, "v2 answers", func() bool { return m.serves("v2") && m.report().Running == missed })
	m.await(3, starling.MachineStaged)
}

func TestUnavailableBaselineDoesNotDelayTheDeployment(t *testing.T) {
	r, m := sharing(t)
	next := r.push(versionFiles("v3", "ok"))
	r.leader.setGoal(waitingAfter(t, starling.DigestOf([]byte("evicted")), next))
	m.await(3, starling.MachineStaged)
	r.leader.setGoal(goal(3, next, running(t), func(g *starling.Goal) { g.Revision = 9 }))
	m.await(3, starling.MachineHealthy)
}

// waitingAfter returns a goal that selects no machine yet.
func waitingAfter(t *testing.T, baseline, next starling.Digest) starling.Goal {
	g := goal(3, next, running(t))
	g.Stage, g.Cutoff, g.Previous = starling.StageFetch, 0, baseline
	g.Baseline = new(goal(2, baseline, running(t), func(b *starling.Goal) { b.Priority, b.Previous = starling.MaxPriority, baseline }))
	return g
}

func TestFailingGoalFallsBackToTheBaseline(t *testing.T) {
	r, m := sharing(t)
	r.leader.setGoal(goal(1, r.push(versionFiles("v1", "ok")), running(t)))
	m.await(1, starling.MachineHealthy)
	missed, started := r.push(versionFiles("v2", "ok")), filepath.Join(t.TempDir(), "started")
	g := waitingAfter(t, missed, r.push(versionFiles("v3", "ok")))
	g.Deploy.Hooks.Pre, g.Baseline.Deploy.Hooks.Pre = []string{"false"}, []string{"sh", "-c", "touch " + started + "; sleep 1"}
	r.leader.setGoal(g)
	testenv.Eventually(t, time.Minute, func() error { _, err := os.Stat(started); return err })
	g.Stage, g.Cutoff, g.Revision, g.Baseline = starling.StageActivate, starling.CutoffAll, 9, nil
	r.leader.setGoal(g)
	m.await(3, starling.MachineFailed)
	if m.report().Running != missed {
		t.Error("the machine has gone back to v1")
	}
}

func TestDueGoalInterruptsTheBaselineOfAMachineThatRunsNothing(t *testing.T) {
	r, m := sharing(t)
	started := filepath.Join(t.TempDir(), "started")
	g := waitingAfter(t, r.push(versionFiles("v2", "ok")), r.push(versionFiles("v3", "ok")))
	g.Baseline.Deploy.Hooks.Pre = []string{"sh", "-c", "touch " + started + "; sleep 1000"}
	r.leader.setGoal(g)
	testenv.Eventually(t, time.Minute, func() error { _, err := os.Stat(started); return err })
	g.Stage, g.Cutoff, g.Revision, g.Baseline = starling.StageActivate, starling.CutoffAll, 9, nil
	r.leader.setGoal(g)
	m.await(3, starling.MachineHealthy)
}
