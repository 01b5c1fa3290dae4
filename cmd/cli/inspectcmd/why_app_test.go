package inspectcmd

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWhyChoosesADeploymentByItsEnd(t *testing.T) {
	ended := func(id string, phase starling.Phase, second int64) *starling.Deployment {
		return &starling.Deployment{ID: id, Phase: phase, EndedAt: time.Unix(second, 0)}
	}
	const succeeded, failed, cancelled = starling.PhaseSucceeded, starling.PhaseFailed, starling.PhaseCancelled
	type list = []*starling.Deployment
	release, passed, skipped := ended("runs", succeeded, 10), ended("passed", cancelled, 11), ended("skipped", cancelled, 12)
	passed.SupersededBy, skipped.Cause = "runs", starling.CauseUnrelatedPush
	for name, c := range map[string]struct {
		recent list // newest first
		next   starling.Phase
		ailing bool
		want   string
	}{
		"it overtook a rollback":            {recent: list{ended("rollback", succeeded, 5), release}, want: "runs"},
		"it overtook a failed rollback":     {recent: list{ended("rollback", failed, 5), release}, want: "runs"},
		"a later one failed":                {recent: list{ended("last", failed, 20), release}, want: "last"},
		"a later one was cancelled":         {recent: list{ended("last", cancelled, 20), release}, want: "last"},
		"a restart followed a failure":      {recent: list{ended("restart", succeeded, 30), ended("last", failed, 20), release}, want: "runs"},
		"a hotfix passed a held one":        {recent: list{release, passed}, want: "runs"},
		"a hotfix's end cancelled one":      {recent: list{release, ended("held", cancelled, 10)}, want: "runs"},
		"a push was skipped":                {recent: list{skipped, release}, want: "runs"},
		"the records are archived":          {want: "runs"},
		"an older one is queued again":      {recent: list{release}, next: starling.PhaseQueued, want: "next"},
		"it is unhealthy while one waits":   {recent: list{release}, next: starling.PhaseAwaitingApproval, ailing: true, want: "ailing"},
		"it is unhealthy during a roll-out": {recent: list{release}, next: starling.PhaseRollingOut, ailing: true, want: "next"},
	} {
		app := &starling.AppStatus{Name: "shop", Release: &starling.DeploymentBrief{ID: release.ID, PhaseAt: release.EndedAt}}
		if c.next != "" {
			app.Next = &starling.DeploymentBrief{ID: "next", Phase: c.next}
		}
		ailments := []starling.Ailment{{App: "blog", Deployment: "other"}}
		if c.ailing {
			ailments = append(ailments, starling.Ailment{App: "shop", Deployment: "ailing"})
		}
		if got := deploymentToExplain(app, ailments, c.recent); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
