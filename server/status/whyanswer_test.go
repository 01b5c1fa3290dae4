package status_test

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// says expects the answer on a deployment to hold all of some words, and returns it.
func says(t *testing.T, b *servertest.Bench, id string, words ...string) string {
	t.Helper()
	w, err := b.Server.Status.Why(t.Context(), id, "", "")
	if err != nil {
		t.Fatal(err)
	}
	if brief := strings.Join(w.BriefAnswer(), " "); strings.Contains(brief, "Slowest") {
		t.Errorf("why %s: the brief answer is %q", id, brief)
	}
	text := strings.Join(w.Answer, " ")
	for _, word := range words {
		if !strings.Contains(text, word) {
			t.Errorf("why %s: %q does not say %q", id, text, word)
		}
	}
	return text
}

func TestAnswersInTheQueue(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	for _, app := range []string{"web", "api", "hot"} {
		b.App(app, nil)
		b.Submit("d-"+app, app, starling.Digest{})
	}
	b.Submit("d-web2", "web", starling.Digest{})
	b.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "d-hot2", App: "hot", SHA: strings.Repeat("c", 40), Priority: 50, Regions: []string{"us"}})
	b.Elect()
	if text := says(t, b, "d-web", "number 2 of 3", "d-hot2 of app hot (priority 50 is higher than 0)"); strings.Contains(text, "d-api of app") {
		t.Errorf("one that comes later is named: %s", text)
	}
	says(t, b, "d-api", "number 3 of 3", "d-web of app web (submitted earlier)")
	says(t, b, "d-hot", "d-hot2 of the same app runs first: priority 50 is higher than 0")
	b.Members.Set(servertest.Node("us", "s1", starling.RoleServer), servertest.Node("us", "c1", starling.RoleCache))
	b.Elect()
	says(t, b, "d-api", "It cannot be built: region us has no live worker")
	b.Members.Set(servertest.Node("us", "s1", starling.RoleServer), servertest.USWorker)
	b.Elect()
	job, err := servertest.ClientOf(b.Server, servertest.USWorker).Lease(t.Context(), rpc.LeaseRequest{})
	if err != nil || job == nil {
		t.Fatal(job, err)
	}
	b.Clock.Advance(90 * time.Second)
	says(t, b, job.Deployment, "Build attempt 1 of 3", "on worker "+servertest.USWorker.Name, "for 1m30s", "last reported")
	says(t, b, "d-api", "No worker has a free slot: 1 live", job.Deployment+" on "+servertest.USWorker.Name)
	says(t, b, "d-hot", "is waiting for deployment d-hot2 of the same app, which has been building for 1m30s")
}

func TestAnswerNamesTheImageBeingImported(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	b.App("shop", func(a *starling.App) { a.Source, a.Build = starling.SourceSpec{Image: "registry.example/shop"}, nil })
	b.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "d1", App: "shop", Image: "registry.example/shop:1.4", Regions: []string{"us"}})
	b.Members.Set(servertest.Node("us", "s1", starling.RoleServer), servertest.USWorker)
	b.Elect()
	if job, err := servertest.ClientOf(b.Server, servertest.USWorker).Lease(t.Context(), rpc.LeaseRequest{Refs: true, Images: true}); err != nil || job == nil {
		t.Fatal(job, err)
	}
	says(t, b, "d1", "importing registry.example/shop:1.4", "starling logs d1")
}

func TestAnswersUnderWay(t *testing.T) {
	b := servertest.OneRegion(t, 3)
	b.App("web", func(a *starling.App) { a.Deploy.Strategy.Approval = true })
	b.Submit("d1", "web", b.Artifact("v1"), "eu", "us")
	term := b.Elect()
	b.Look(term)
	b.Clock.Advance(time.Minute)
	says(t, b, "d1", "Region eu has not reported its progress; this leader has not heard from it yet", "all regions must hold")
	b.Must(raftfsm.TypePause, raftfsm.Pause{ID: "d1", Paused: true})
	b.Clock.Advance(time.Minute)
	says(t, b, "d1", "It was paused by tester 1m ago", "starling resume d1")

	staging := servertest.OneRegion(t, 3)
	term = servertest.ToStaging(t, staging, func(a *starling.App) { a.Deploy.Strategy.Approval = true })
	staging.Say(term,
		starling.MachineReport{Node: "m0", App: "web", State: starling.MachineStaged, FetchMS: 900, Bound: starling.BoundCache},
		starling.MachineReport{Node: "m1", App: "web", State: starling.MachineFetching, FetchMS: 5000, Bound: starling.BoundPeerLink})
	staging.Look(term)
	says(t, staging, "d1", "1 of 3 machines staged in us", "m1 (5s, bound by its peers' links)", "m0 (900ms, bound by the caches)")
	staging.Report(term, "web", starling.MachineStaged, "m0", "m1", "m2")
	staging.Look(term)
	staging.Look(term)
	says(t, staging, "d1", "It has been waiting for approval", "approver or operator token", "starling approve d1")
}

// A region that is silent, one without caches: what ails them is said.
func TestAnswersOnWhatAilsARegion(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	b.App("web", nil)
	d := b.Submit("d1", "web", b.Artifact("v1"), "eu", "us")
	seen := map[string]starling.RegionStatus{"eu": {Name: "eu", Seen: true}, "ap": {Name: "ap"}}
	now := b.Clock.Now()
	c := &control.Deciding{View: b.FSM.View(), Obs: &control.Observations{Now: now}, Dep: d}
	s := &control.AnswerInput{Nodes: []starling.Node{servertest.Node("us", "s1", starling.RoleServer)}, Regions: func(r string) (starling.RegionStatus, bool) { st, ok := seen[r]; return st, ok }}
	for region, want := range map[string]string{"us": "no live cache", "eu": "no live cache", "ap": "lost quorum", "sa": "not heard from it"} {
		if got := c.RegionProblems(s, region, control.Report{At: now.Add(-12 * time.Second)}, region == "ap"); !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", region, got, want)
		}
	}
	if got := c.RegionProblems(s, "ap", control.Report{At: now.Add(-12 * time.Second)}, true); !strings.Contains(got, "silent for 12s") {
		t.Errorf("ap: %q", got)
	}
	var many []string
	for range 9 {
		many = append(many, "x")
	}
	if got := control.Named(many, ""); got != "x, x, x, x, x and 4 more" {
		t.Errorf("named: %q", got)
	}
}
