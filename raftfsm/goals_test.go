package raftfsm

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestGoalNamesTheTargetsThatMachinesMayStillFollow(t *testing.T) {
	for story, want := range map[string][]string{
		"on=m1 v1 v2:fetching":                 nil,
		"on=m1 v1 on=m2 v2:fetching":           {"name == m1"},
		"on=m1 v1 on=m2 v2? on=m3 v3:fetching": {"name == m2", "name == m1"},
	} {
		wantEqual(t, story, goalOf(t, playUnfinished(t, story).driver, "web").Former, want)
	}
}

func TestRevertWithdrawsTheAssetsOfAReleaseThatNeverStarted(t *testing.T) {
	assets := map[string]string{"/assets": "dist"}
	for name, c := range map[string]struct {
		assets          map[string]string
		machines        starling.Counts
		earlier, unseen string
	}{
		"it never started": {assets, starling.Counts{Failed: 1}, "v1", "v2"},
		"it served":        {assets, starling.Counts{Healthy: 1, Failed: 1}, "v1", ""},
		"without assets":   {nil, starling.Counts{Failed: 1}, "", ""},
	} {
		w := playWatched(t, "")
		w.apply(func(d *starling.DeploySpec) { d.Assets = c.assets })
		wantEqual(t, name+": earlier", joinNames(goalOf(t, w.play(t, "v1 v2:canary").driver, "web").Earlier, storyArtifact), c.earlier)
		w.do(TypeFinish, Finish{ID: "d2", Phase: starling.PhaseFailed, Counts: c.machines})
		wantEqual(t, name+": unseen", storyArtifact(goalOf(t, w.driver, "web").Unseen), c.unseen)
	}
}

func TestReleaseNamesTheOneThatItRestores(t *testing.T) {
	for story, want := range map[string]uint64{"v1 v2": 0, "v1 v2 back": 1, "v1 v2 stop": 2} {
		wantEqual(t, story, playAtLevel(t, 3, story).fsm.View().Releases("web")[0].Restores.Sequence, want)
	}
}

func TestRegionsAreDividedAtSubmissionAndAtTheStartFromLevel5(t *testing.T) {
	for level, want := range map[int][]string{4: nil, 5: {"asia"}} {
		w := playAtLevel(t, level, "v1:canary in=east v2:queued", "asia")
		wantEqual(t, "leaving while v1 runs there", w.job("d2").LeavingRegions, want)
		wantEqual(t, "excluded after its revert", w.play(t, "cancel roll-out").job("d2").ExcludedRegions, want)
	}
}
