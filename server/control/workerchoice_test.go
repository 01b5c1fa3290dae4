package control

import (
	"fmt"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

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
		f := newPopulation(t, 100)
		spec := starling.App{Name: "web", Source: starling.SourceSpec{Git: "https://example.org/web"}, Build: &starling.BuildSpec{Command: []string{"true"}}}
		if err := f.apply(raftfsm.TypeAppApply, raftfsm.AppApply{App: spec}); err != nil {
			t.Fatal(err)
		}
		for i, step := range steps {
			queue := NewLeaseQueue() // as under a new leader
			for age, slot := range step.idle {
				queue.Add(warm(slot, Warmth{"web": uint64(9 - age)}))
			}
			step.ID, step.App, step.Regions = fmt.Sprint("d", i), "web", []string{"east"}
			if err := f.apply(raftfsm.TypeSubmit, step.Submit); err != nil {
				t.Fatal(err)
			}
			if got := f.lease(queue, queue.Take(f.fsm.View())); got[step.want] != "web" {
				t.Fatalf("%s: build %d went to %v, want %s", name, i, got, step.want)
			}
			d, _ := f.fsm.View().Deployment(step.ID)
			if err := f.apply(raftfsm.TypeJobFail, raftfsm.JobFail{ID: step.ID, Lease: d.Lease, Reason: "exit 1"}); err != nil {
				t.Fatal(err)
			}
		}
	}
}
