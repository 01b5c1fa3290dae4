package workers

import (
	"fmt"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

func TestBuildsInTheWorkersQueue(t *testing.T) {
	f := teststate.New(t)
	apply := func(command raftfsm.Type, payload any) {
		t.Helper()
		if err := f.Apply(command, payload); err != nil {
			t.Fatal(err)
		}
	}
	f.Submit("deployment", "web")
	apply(raftfsm.TypeSubmit, raftfsm.Submit{ID: "build", App: "web", SHA: strings.Repeat("b", 40), BuildOnly: &starling.BuildOnly{}})
	var line JobLine
	if line.Order(f.FSM.View(), nil); line.Heads["web"].id != "deployment" {
		t.Errorf("the deployment has lost its waiting time: %v", line.Heads)
	}
	apply(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "a/0", Deployment: "build"})
	apply(raftfsm.TypeJobFail, raftfsm.JobFail{ID: "build", Lease: f.FSM.View().BuiltBy("a/0")[0].Lease, Reason: "exit 1"})
	if recentFailures(f.FSM.View(), &starling.Deployment{App: "web", SHA: strings.Repeat("b", 40)})["a"] == 0 {
		t.Error("a repeated build would not prefer another worker")
	}
}

func TestRepeatedBuildPrefersAnotherIdleWorker(t *testing.T) {
	all := []string{"a/0", "b/0", "c/0"}
	commit := func(digit string) raftfsm.Submit { return raftfsm.Submit{SHA: strings.Repeat(digit, 40)} }
	rebuild := commit("2")
	rebuild.NoReuse = true
	type step struct {
		raftfsm.Submit
		idle []string
		want string
	}
	same, branch := commit("1"), raftfsm.Submit{Ref: "main"}
	for name, steps := range map[string][]step{
		"one commit": {{same, all, "a/0"}, {same, all, "b/0"}, {same, all, "c/0"}, {same, all, "a/0"}, {same, all[:1], "a/0"}, {same, all, "b/0"}},
		"one ref":    {{branch, all, "a/0"}, {branch, all, "b/0"}},
		"by its ref": {{same, all, "a/0"}, {branch, all, "b/0"}},
		"a rebuild":  {{same, all, "a/0"}, {rebuild, all, "b/0"}},
		// One failure is probably the commit's, and its correction should find the checkout and the tools.
		"new commits": {{commit("1"), all, "a/0"}, {commit("2"), all, "a/0"}, {commit("3"), all, "b/0"}},
	} {
		f := teststate.New(t)
		spec := starling.App{Name: "web", Source: starling.SourceSpec{Git: "https://example.org/web"}, Build: &starling.BuildSpec{Command: []string{"true"}}}
		if err := f.Apply(raftfsm.TypeAppApply, raftfsm.AppApply{App: spec}); err != nil {
			t.Fatal(err)
		}
		for i, step := range steps {
			queue := NewLeaseQueue() // as under a new leader
			for age, slot := range step.idle {
				queue.Add(warm(slot, Warmth{"web": uint64(9 - age)}))
			}
			step.ID, step.App, step.Regions = fmt.Sprint("d", i), "web", []string{"east"}
			if err := f.Apply(raftfsm.TypeSubmit, step.Submit); err != nil {
				t.Fatal(err)
			}
			if got := lease(f, queue, queue.Take(f.FSM.View())); got[step.want] != "web" {
				t.Fatalf("%s: build %d went to %v, want %s", name, i, got, step.want)
			}
			d, _ := f.FSM.View().Deployment(step.ID)
			if err := f.Apply(raftfsm.TypeJobFail, raftfsm.JobFail{ID: step.ID, Lease: d.Lease, Reason: "exit 1"}); err != nil {
				t.Fatal(err)
			}
		}
	}
}
