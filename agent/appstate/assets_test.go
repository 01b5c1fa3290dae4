package appstate_test

import (
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func withAssets(earlier ...byte) func(*starling.Goal) {
	return func(g *starling.Goal) {
		g.Deploy.Assets, g.Deploy.Keep = map[string]string{"/assets": "dist"}, 3
		for _, n := range earlier {
			g.Earlier = append(g.Earlier, starling.Digest{n})
		}
	}
}

func firstBytes(all ...starling.Digest) string {
	var numbers []byte
	for _, d := range all {
		numbers = append(numbers, d[0])
	}
	return fmt.Sprint(numbers)
}

func TestAReleaseIsStagedOnlyOnceItsAssetsAreServed(t *testing.T) {
	s := serving(t, goal(1, 1, 0, withAssets()), 2)
	s.send(offer(goal(2, 2, 1, withAssets(1), beforeWave)))
	same(t, "before they are stored", s.report().State, starling.MachineFetching)
	s.send(appstate.ImageChecked{})
	same(t, "afterwards", s.report().State, starling.MachineStaged)
}

func TestWhoseAssetsArePublic(t *testing.T) {
	needsApproval := func(g *starling.Goal) { g.Deploy.Strategy.Approval = true }
	for want, g := range map[string]*starling.Goal{
		"[2 1] next [3]":   goal(3, 3, 2, withAssets(1), beforeWave),
		"[2] next [0]":     goal(3, 3, 2, withAssets(), beforeWave, needsApproval),
		"[2 3] next [0]":   goal(3, 3, 2, withAssets(), needsApproval),
		"[2 3 1] next [3]": goal(3, 3, 2, withAssets(1)),
	} {
		r := appstate.Record{Goal: g, Running: goal(2, 2, 1)}
		if got := firstBytes(r.Shown()...) + " next " + firstBytes(r.Next()); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestEarlierReleasesAreFetchedOnceAndReplaceStaleOnes(t *testing.T) {
	g := goal(9, 9, 9, withAssets(8, 7))
	s := newScript(t, appstate.Record{Goal: g, Running: g}, 9, 2, 1)
	s.Observe(appstate.Observation{Health: appstate.Up})
	s.expect(appstate.Reconcile{}, "download 8, restore 9")
	same(t, "meanwhile", s.report().State, starling.MachineHealthy)
	s.send(appstate.Downloaded{})
	s.expect(appstate.DownloadEnded{}, "download 7")
	same(t, "the releases", firstBytes(s.Record().Kept()...), "[9 8 2]")
	s.expect(appstate.EarlierGivenUp{}, "canceldownload")
	s.expect(appstate.DownloadEnded{}, "remove 7")
	s.expect(appstate.Removed{Artifact: starling.Digest{7}}, "")
	s.ignores(appstate.EarlierGivenUp{})
}

func TestAnEarlierReleaseGivesWayToAGoal(t *testing.T) {
	s := serving(t, goal(9, 9, 8, withAssets(8)))
	s.expect(offer(goal(10, 10, 9, withAssets(9, 8))), "canceldownload")

	s = serving(t, goal(9, 9, 8, withAssets(8)))
	s.expect(offer(goal(10, 8, 9, withAssets(9), asRollback)), "")
	s.ignores(appstate.EarlierGivenUp{})

	s = serving(t, goal(9, 9, 9, withAssets(8)))
	s.send(appstate.Downloaded{Problem: &appstate.Problem{Text: "wrong architecture"}})
	s.expect(appstate.DownloadEnded{}, "remove 8")
	s.expect(appstate.Removed{Artifact: starling.Digest{8}}, "")
	same(t, "after a failed download", s.report().State, starling.MachineHealthy)
}

func TestAReleaseThatNeverServedIsRemovedFirst(t *testing.T) {
	s := serving(t, goal(4, 2, 2, withAssets(1)), 3, 1)
	s.send(offer(goal(5, 5, 2, withAssets(2, 1), beforeWave)))
	same(t, "the releases", firstBytes(s.Record().Kept()...), "[2 1]")
}

func TestAMissedGoalMayHaveWithdrawnAssets(t *testing.T) {
	for want, g := range map[string]*starling.Goal{
		"[5 2 1]": goal(3, 5, 2, withAssets()),
		"[5]":     goal(4, 5, 2, withAssets()),
		"[5 2]":   goal(4, 5, 2, withAssets(2)),
	} {
		s := serving(t, goal(2, 2, 1, withAssets(1)), 1)
		s.send(offer(g))
		same(t, "the releases whose assets are kept", firstBytes(s.Record().Offered()...), want)
	}
}

func TestARevertKeepsOnlyAssetsThatHadVisitors(t *testing.T) {
	for want, unseen := range map[string]starling.Digest{"[2 3 1]": {}, "[2 1]": {3}} {
		s := serving(t, goal(2, 2, 1, withAssets(1)), 1, 3)
		s.send(offer(goal(3, 3, 2, withAssets(2, 1))), offer(goal(4, 2, 2, withAssets(), asRevert, func(g *starling.Goal) { g.Unseen = unseen })))
		same(t, "the releases whose assets are kept", firstBytes(s.Record().Offered()...), want)
	}
}

func TestDeployingTheRunningReleaseStoresItsAssetsAgain(t *testing.T) {
	s := serving(t, goal(1, 1, 0, withAssets()))
	s.expect(offer(goal(2, 1, 1, withAssets())), "")
	s.expect(appstate.ImageChecked{}, "adopt")
	s.expect(offer(goal(3, 1, 1, withAssets(), asRevert)), "adopt")
}

func TestWithdrawnAssetsDoNotReturnWithTheNextGoal(t *testing.T) {
	s := serving(t, goal(2, 2, 1, withAssets(1)), 1)
	s.send(offer(goal(4, 2, 2, withAssets())), offer(goal(5, 2, 2, withAssets())))
	same(t, "the releases whose assets are kept", firstBytes(s.Record().Offered()...), "[2]")
}

func TestOnlyAMachineThatRunsTheAppFetchesEarlierReleases(t *testing.T) {
	s := serving(t, goal(2, 2, 2, withAssets()))
	s.send(offer(goal(3, 2, 2, withAssets(1), asStop)))
	same(t, "the missing release", s.Missing(), nil)
}

func TestANewMachinePublishesOnlyTheAssetsOfItsGoal(t *testing.T) {
	for want, r := range map[string]appstate.Record{"[] next [0]": {}, "[1] next [1]": {Goal: goal(1, 1, 0, withAssets())}} {
		same(t, "the public releases", firstBytes(r.Shown()...)+" next "+firstBytes(r.Next()), want)
	}
}

func TestNothingIsWithdrawnByAFirstGoalOrOneWithoutAssets(t *testing.T) {
	s := newScript(t, appstate.NewRecord(), 1)
	s.send(offer(goal(4, 5, 1, withAssets())))
	same(t, "after the first goal", firstBytes(s.Record().Offered()...), "[5 1]")

	s = serving(t, goal(1, 1, 0))
	s.send(offer(goal(4, 5, 1)))
	same(t, "after a goal without assets", firstBytes(s.Record().Offered()...), "[5 1]")
}

func TestALostEarlierReleaseIsFetchedAgainButNotOneThatWasGivenUp(t *testing.T) {
	s := serving(t, goal(8, 9, 9, withAssets()))
	s.expect(offer(goal(9, 9, 9, withAssets(8, 7))), "download 8")
	s.expect(appstate.EarlierGivenUp{}, "canceldownload")
	s.logs(appstate.Warning, starling.Digest{8}.Short())
	s.ignores(appstate.EarlierGivenUp{})
	s.expect(appstate.DownloadEnded{}, "download 7, remove 8")
	s.send(appstate.Removed{Artifact: starling.Digest{8}}, appstate.Downloaded{}, appstate.DownloadEnded{})

	s.expect(appstate.ReleaseLost{Artifact: starling.Digest{7}}, "remove 7")
	s.expect(appstate.Removed{Artifact: starling.Digest{7}}, "download 7")
	same(t, "the releases whose assets are kept", firstBytes(s.Record().Offered()...), "[9 7]")
}

func TestASuspendedAppFetchesNoEarlierRelease(t *testing.T) {
	s := serving(t, goal(9, 9, 9, withAssets(8)))
	s.send(appstate.Panicked{Reason: "a bug"})
	same(t, "the missing release", s.MissingEarlier(), nil)
}
