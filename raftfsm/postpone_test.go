package raftfsm

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAutomaticRollbackPostponesDeploymentsOfOtherReleases(t *testing.T) {
	for story, want := range map[string]starling.Phase{
		"v3:fetching fails":          "queued",
		"v3:building fails":          "building",
		"v3:building fails built=d3": "queued",
		"v2:queued fails":            "cancelled",
		"restart:queued fails":       "cancelled",
		"v3:fetching now":            "cancelled",
	} {
		wantEqual(t, story, playTrials(t, "v1 v2 "+story).job("d3").Phase, want)
	}
}

func TestAutomaticRollbackSupersedesNothing(t *testing.T) {
	w := playTrials(t, "v1 v2 v3:queued")
	w.do(TypeSubmit, Submit{ID: "back", App: "web", Rollback: true, Preempt: true, Supersede: true, Revert: new(w.failureOfNewest())})
	wantEqual(t, "phase", w.job("d3").Phase, starling.PhaseQueued)
}

func TestPostponedDeploymentKeepsItsPauseAndLosesItsProgress(t *testing.T) {
	w := playTrials(t, "v1 v2 two-approvers v3:awaiting pause")
	paused := starling.Hold{Index: w.index, By: "ann", At: w.clock}
	d := w.play(t, "fails").job("d3")
	wantEqual(t, "regions", d.Regions, []starling.Placing{{Name: "east"}})
	wantEqual(t, "pause", d.Hold, &paused)
}
