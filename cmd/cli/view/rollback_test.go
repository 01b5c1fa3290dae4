package view

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestRollbackNamesItsReleasesAndWhatItCancelled(t *testing.T) {
	const releases = "rollback d-3 of web from release 5 (commit 0123456789ab) to release 4 (artifact bb0000000000)"
	r := &starling.RollbackSummary{From: starling.PlanRelease{Generation: release(5), SHA: shaA, Artifact: digestA}, To: starling.PlanRelease{Generation: release(4), Artifact: digestB}}
	d := &starling.Deployment{ID: "d-3", App: "web", Phase: starling.PhaseSucceeded}
	wantText(t, RollbackSubmitted(d), "")
	wantLines(t, RolledBackBy("d-3", nil), "  rolled back automatically by d-3")
	wantLines(t, RolledBackBy("d-3", d), "  rolled back automatically by d-3")
	d.Rollback = r
	wantLines(t, RollbackSubmitted(d), releases)
	r.Cancelled, r.Reason = []string{"d-2"}, "it\ncrashed"
	wantLines(t, RolledBackBy("d-3", d), "  rolled back automatically by d-3 (succeeded): it; crashed")
	wantLines(t, terminal.Result(d, noon), "d-3 succeeded in 0s", "  machines: 0 of 0 healthy, 0 failed", "  "+releases, "  cancelled: d-2", "  automatic rollback: it; crashed")
	d.Phase, d.Warnings, r.Reason = starling.PhaseAwaitingApproval, []string{"one\ntwo", "three"}, ""
	wantLines(t, RollbackSubmitted(d), releases, "cancelled: d-2", "no machine switches until it is approved: starling approve d-3", "warning: one; two", "warning: three")
}

func TestRevertingLineCountsTheMachinesLeft(t *testing.T) {
	wantText(t, RevertingLine("web", nil), "")
	for machines, left := range []string{"", ", 1 machine left", ", 2 machines left"} {
		wantLines(t, RevertingLine("web", &starling.Reverting{From: "d-2", To: digestA, Machines: machines}),
			"web is reverting from d-2 to the previous release (aa0000000000)"+left+"; no rollback is needed")
	}
}

func TestRollbackPlanListsOnlyWhatApplies(t *testing.T) {
	const head, end = "web would go back from release 5 (commit 0123456789ab) to release 4 (commit fedcba987654)", "dry run: nothing was changed"
	p := &starling.RollbackPlan{App: "web", From: starling.PlanRelease{Generation: release(5), SHA: shaA}, To: starling.PlanRelease{Generation: release(4), SHA: shaB}}
	wantLines(t, piped.RollbackPlan(p), head, "settings and secrets stay the same", end)
	p.Changes, p.Secrets = []starling.FieldChange{{Field: "deploy.port", Old: "81", New: "80"}}, []starling.SecretChange{{Name: "KEY", Old: 1}}
	p.Cancels, p.SkippedHooks, p.MaxUnavailable, p.DeregisterDelay = []string{"d-2"}, []string{"pre.deployment"}, "25%", starling.Duration(time.Second)
	settings, secrets := "settings that go back:\n  deploy.port: 81 → 80", "secrets that go back:\n  KEY: version 1 → (not set)"
	wantLines(t, piped.RollbackPlan(p), head, settings, secrets, "would cancel: d-2", "would skip hooks: pre.deployment",
		`max_unavailable = "25%" applies, unless you add --at-once`, `deregister_delay = "1s" applies, unless you add --at-once`, end)
	wantLines(t, piped.Restored(p.Changes, nil), settings)
	wantLines(t, piped.Restored(nil, p.Secrets), secrets)
}
