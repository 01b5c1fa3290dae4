package status_test

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestHistoryShowsOnlyChangesThatSomeoneMade(t *testing.T) {
	b := servertest.OneRegion(t, 2)
	b.App("web", func(a *starling.App) {
		a.Deploy.Hooks.Pre = []string{"true"}
		a.Deploy.Strategy.Bake = starling.Duration(time.Millisecond)
	})
	term := b.Elect()
	b.Submit("d-1", "web", b.Artifact("v1"))
	b.RollOut(term, "d-1", "m0", "m1")
	b.Reapply(func(a *starling.App) { a.Deploy.Keep = 7 })
	b.Submit("d-2", "web", b.Artifact("v2"))
	b.RollOut(term, "d-2", "m0", "m1")

	for _, step := range []struct {
		submit                  raftfsm.Submit
		sincePrevious, sinceOne []string
	}{
		{raftfsm.Submit{ID: "d-restart", Order: starling.OrderRestart, AtOnce: true}, nil, []string{"deploy.keep"}},
		{raftfsm.Submit{ID: "d-stop", Order: starling.OrderStop}, nil, []string{"deploy.keep"}},
		{raftfsm.Submit{ID: "d-3", Artifact: b.Artifact("v3")}, nil, []string{"deploy.keep"}},
		{raftfsm.Submit{ID: "d-rollback", Rollback: true, SkipHooks: true}, []string{"deploy.keep"}, nil},
		{raftfsm.Submit{ID: "d-4", Artifact: b.Artifact("v4")}, []string{"deploy.keep"}, []string{"deploy.keep"}},
	} {
		step.submit.App = "web"
		b.Clock.Advance(time.Second)
		b.Must(raftfsm.TypeSubmit, step.submit)
		page, err := b.Server.Status.History(starling.DeploymentFilter{App: "web", Limit: 1})
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(changedFields(page[0].Changes), step.sincePrevious) {
			t.Errorf("history of %s: %v, want %v", step.submit.ID, page[0].Changes, step.sincePrevious)
		}
		diff, err := b.Server.Status.Diff(t.Context(), "web", "d-1", step.submit.ID)
		if err != nil || !slices.Equal(changedFields(diff.Changes), step.sinceOne) {
			t.Errorf("diff to %s: %+v, %v, want %v", step.submit.ID, diff, err, step.sinceOne)
		}
	}
}

func TestHistoryOmitsWhatARollbackKeeps(t *testing.T) {
	b := servertest.OneRegion(t, 2)
	b.App("web", nil)
	term := b.Elect()
	b.SetWebSecret("KEY", "old")
	b.Reapply(func(a *starling.App) {
		a.Deploy.Run, a.Deploy.Secrets, a.Deploy.Port = []string{"./web"}, []string{"KEY"}, 8080
	})
	b.Submit("d-1", "web", b.Artifact("v1"))
	b.RollOut(term, "d-1", "m0", "m1")
	b.SetWebSecret("KEY", "new")
	b.Reapply(func(a *starling.App) {
		a.Deploy.Keep, a.Deploy.Hosts, a.Deploy.Sticky = 7, []string{"web.example"}, true
		a.Deploy.Strategy.MaxUnavailable, a.Labels = "2", map[string]string{"team": "shop"}
	})
	b.Submit("d-2", "web", b.Artifact("v2"))
	b.RollOut(term, "d-2", "m0", "m1")

	for _, step := range []struct {
		submit raftfsm.Submit
		want   []string
	}{
		{raftfsm.Submit{ID: "d-current", Rollback: true, RollbackTo: 1, Preempt: true, CurrentSecrets: true}, []string{"deploy.keep"}},
		{raftfsm.Submit{ID: "d-release", Rollback: true, RollbackTo: 1, Preempt: true}, []string{"deploy.secret_versions.KEY"}},
		{raftfsm.Submit{ID: "d-3", Artifact: b.Artifact("v3")}, []string{"deploy.keep", "deploy.secret_versions.KEY"}},
		{raftfsm.Submit{ID: "d-stop", Order: starling.OrderStop}, nil},
		{raftfsm.Submit{ID: "d-4", Artifact: b.Artifact("v4")}, nil},
	} {
		step.submit.App = "web"
		b.Clock.Advance(time.Second)
		b.Must(raftfsm.TypeSubmit, step.submit)
		page, err := b.Server.Status.History(starling.DeploymentFilter{App: "web", Limit: 1})
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(changedFields(page[0].Changes), step.want) {
			t.Errorf("history of %s: %v, want %v", step.submit.ID, page[0].Changes, step.want)
		}
	}
}

func changedFields(changes []starling.FieldChange) (out []string) {
	for _, c := range changes {
		out = append(out, c.Field)
	}
	return out
}
