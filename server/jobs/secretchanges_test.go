package jobs_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/jobs"
)

func TestChangedBuildSecretRebuilds(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	b.Elect()
	b.App("web", func(a *starling.App) { a.Build.Secrets = []string{"KEY"} })
	sha := strings.Repeat("1", 40)
	for _, step := range []struct {
		name, set, setDuringBuild string
		rebuild, builds           bool
	}{
		{name: "first", set: "KEY", builds: true},
		{name: "unchanged"},
		{name: "unrelated secret", set: "OTHER"},
		{name: "build secret", set: "KEY", builds: true},
		{name: "after a rebuild with identical output"},
		{name: "requested", rebuild: true, builds: true, setDuringBuild: "KEY"},
		{name: "secret set during the last build", builds: true},
	} {
		if step.set != "" {
			b.SetWebSecret(step.set, step.name)
		}
		d, _, err := b.Server.Deploy.Submit(t.Context(), "ann", starling.Submission{App: "web", SHA: sha, Rebuild: step.rebuild})
		if err != nil || d.CacheHit == step.builds {
			t.Fatalf("%s: %+v, %v", step.name, d, err)
		}
		if step.builds {
			d = b.Must(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "w1"}).Deployment
			if job := jobs.JobOf(b.FSM.View(), d); job.SHA != sha || job.Ref != "" {
				t.Errorf("%s: job %+v", step.name, job)
			}
			if step.setDuringBuild != "" {
				b.SetWebSecret(step.setDuringBuild, step.name)
			}
			b.Must(raftfsm.TypeJobComplete, raftfsm.JobComplete{ID: d.ID, Lease: d.Lease, Artifact: starling.Artifact{Digest: starling.DigestOf([]byte("out"))}})
		}
		b.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: d.ID, Phase: starling.PhaseCancelled})
	}
	if _, _, err := b.Server.Deploy.Submit(t.Context(), "ann", starling.Submission{App: "web", Artifact: b.Artifact("v1"), Rebuild: true}); !starling.IsInvalid(err) {
		t.Errorf("rebuild of an artifact: %v", err)
	}
}

func TestHookGetsReferencedSecrets(t *testing.T) {
	hook := &starling.OnceHooks{Pre: []string{"migrate", "$ARG"}, Secrets: []string{"LISTED"}, Env: map[string]string{"A": "${OWN}", "B": ""}}
	app := starling.App{Deploy: starling.DeploySpec{
		Secrets: []string{"ARG", "DB", "ESCAPED", "EU", "OVERRIDDEN", "OWN", "UNUSED", "US"},
		Env:     map[string]string{"URL": "db://$DB@db/$$ESCAPED/$UNDECLARED", "B": "$OVERRIDDEN"},
		EnvFor: []starling.EnvFor{
			{Targets: "region == us", Env: map[string]string{"C": "$US"}},
			{Targets: "region == eu", Env: map[string]string{"C": "$EU"}},
		},
		Hooks: starling.Hooks{Region: hook, Deployment: hook},
	}}
	want := []string{"ARG", "DB", "LISTED", "OWN", "US"}
	for _, scope := range []starling.HookScope{starling.HookRegion, starling.HookDeployment} {
		run := &starling.HookRun{Scope: scope, Region: "us"}
		spec, got := jobs.HookSpec(app, run)
		if !slices.Equal(got, want) || !slices.Equal(run.Of(&spec.Deploy.Hooks).Secrets, want) || len(hook.Secrets) != 1 {
			t.Errorf("%s: got %v, stored %v", scope, got, hook.Secrets)
		}
	}
}

func TestServerMasksOutputOfOlderAgents(t *testing.T) {
	b := servertest.AppWorld(t, 1, func(w http.ResponseWriter, _ *http.Request) {
		_ = rpc.WriteLines(w).Write(rpc.OutputPart{Text: "old-value, new-value\n", At: "a.1"}) // a failure shows below
	})
	b.App("web", func(a *starling.App) { a.Deploy.Secrets = []string{"DB"} })
	for _, value := range []string{"old-value", "new-value"} {
		b.SetWebSecret("DB", value)
		b.Submit(value, "web", b.Artifact(value))
	}
	read, err := b.Server.AppIO.AppOutput(t.Context(), starling.OutputQuery{App: "web", Tail: 1})
	if err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	if err := read(func(o starling.Output) error { text.WriteString(o.Text); return nil }); err != nil || text.String() != "***, ***\n" {
		t.Errorf("%q, %v", text.String(), err)
	}
}

func TestReleaseIsUnprovenAfterFailedRollback(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	b.App("web", nil)
	release := func(id, version string) {
		b.Clock.Advance(time.Second)
		b.Submit(id, "web", b.Artifact(version))
		b.Must(raftfsm.TypeStart, raftfsm.Start{ID: id})
		b.Must(raftfsm.TypePlaced, raftfsm.Placed{ID: id, Placing: starling.Placing{Name: "us", Placed: true}})
		for _, to := range []starling.Phase{starling.PhaseStaging, starling.PhaseRollingOut, starling.PhaseSucceeded} {
			b.Must(raftfsm.TypeAdvance, raftfsm.Advance{ID: id, From: b.Deployment(id).Phase, To: to})
		}
	}
	unproven := func() string {
		g, _ := b.Server.Replica.Goal("web")
		return control.Unproven(b.FSM.View(), "web", map[string]rpc.Readiness{"us": {Health: rpc.GoalHealth{Generation: g.Generation, Targets: 1, Healthy: 1}}})
	}
	release("d1", "v1")
	release("d2", "v2")
	b.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "d3", App: "web", Rollback: true, Stepwise: true})
	b.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: "d3", Phase: starling.PhaseFailed})
	if why := unproven(); !strings.Contains(why, "rollback d3") {
		t.Errorf("after the rollback: %q", why)
	}
	release("d4", "v2")
	if why := unproven(); why != "" {
		t.Errorf("deployed again: %q", why)
	}
}
