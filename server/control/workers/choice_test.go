package workers

import (
	"fmt"
	"maps"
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

func TestARestrictedBuildPassesTheSlotThatHasWaitedLongest(t *testing.T) {
	for name, c := range map[string]struct {
		restrict func(*region)
		excluded bool // by the board
	}{
		"cordoned":         {func(r *region) { r.cordon("a") }, true},
		"broken":           {func(r *region) { r.board.Tested("a", diskFull, r.Now) }, true},
		"not selected":     {func(r *region) { r.web.Build.Workers = "name == b" }, true},
		"without engine":   {func(r *region) { r.useDockerfile(noEngine, buildah) }, true},
		"without BuildKit": {func(r *region) { r.useDockerfile(buildah, buildKit) }, false},
		"no signer":        {func(r *region) { r.demandSigner("b") }, false},
	} {
		r := newRegion(t)
		c.restrict(r)
		job, queue := r.submit(), queueOf(askOf("a/0"), askOf("b/0"))
		queue.Follow(&r.board, &JobLine{}, r.FSM.View(), r.Now)
		if got := take(r.Region, queue); !maps.Equal(got, picks{"b/0": "d1"}) || len(queue.Waiting) != 1 || queue.Waiting[0].Worker != "a/0" {
			t.Errorf("%s: took %v, %d wait", name, got, len(queue.Waiting))
		}
		if got := queue.Excludes != nil && queue.Excludes("a/0", job); got != c.excluded {
			t.Errorf("%s: excluded: %t", name, got)
		}
	}
}

func TestOrdinaryBuildsAreLeasedInTheOrderOfTheState(t *testing.T) {
	r, queue := newRegion(t), queueOf(askOf("a/0"), askOf("b/0"))
	r.submit()
	queue.Follow(&r.board, &JobLine{}, r.FSM.View(), r.Now)
	if got := take(r.Region, queue); !maps.Equal(got, picks{"a/0": ""}) || queue.Excludes != nil {
		t.Errorf("took %v; exclusions: %t", got, queue.Excludes != nil)
	}
}

func TestLeasesInFlightAreNotMatchedAgain(t *testing.T) {
	r, queue := newRegion(t), queueOf(askOf("a/0"))
	r.Submit("d1", "web")
	r.cordon("c")
	queue.Follow(&r.board, &JobLine{}, r.FSM.View(), r.Now)
	take(r.Region, queue)
	r.Submit("d2", "api")
	gone := askOf("a/1")
	for _, a := range []*LeaseWaiter{askOf("a/0"), askOf("b/0"), gone, askOf("b/1")} {
		queue.Add(a)
	}
	gone.Withdraw()
	r.Submit("d3", "shop")
	if got := take(r.Region, queue); !maps.Equal(got, picks{"b/0": "d2", "b/1": "d3"}) || queue.Excludes == nil {
		t.Errorf("took %v", got)
	}
}

func TestALeaseOfAnyJobLeavesOneFewerToMatch(t *testing.T) {
	r, queue := newRegion(t), queueOf(askOf("a/0"))
	r.Submit("d1", "web")
	take(r.Region, queue)
	r.Submit("d2", "api")
	r.cordon("c")
	queue.Follow(&r.board, &JobLine{}, r.FSM.View(), r.Now)
	first := askOf("b/0")
	queue.Add(first)
	queue.Add(askOf("b/1"))
	if got := take(r.Region, queue); len(got) != 1 || first.Withdraw() {
		t.Errorf("took %v; want only the first slot, which can no longer withdraw", got)
	}
}

func TestWhyNoWorkerMayRunABuild(t *testing.T) {
	for want, restrict := range map[string]func(*region){
		"":                              func(r *region) { r.cordon("a") },
		"cordoned or draining (a, b)":   func(r *region) { r.cordon("a"); r.cordon("b") },
		"build.workers":                 func(r *region) { r.web.Build.Workers = "name == c" },
		"Dockerfiles (a, b: no engine)": func(r *region) { r.useDockerfile(noEngine, noEngine) },
	} {
		r := newRegion(t)
		restrict(r)
		job := r.submit()
		if got := r.board.NonePermitted(r.FSM.View(), job); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("got %q, want %q", got, want)
		}
		if got := (*Board)(nil).NonePermitted(r.FSM.View(), job); got != "" {
			t.Errorf("without a board: %q", got)
		}
	}
}
