package deploy_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// awaiting brings a deployment of app web to awaiting_approval.
func awaiting(t *testing.T, change func(*starling.App)) (*servertest.Bench, *replica.Term) {
	b := servertest.OneRegion(t, 2)
	term := servertest.ToStaging(t, b, func(a *starling.App) {
		a.Deploy.Strategy.Approval = true
		if change != nil {
			change(a)
		}
	})
	b.Report(term, "web", starling.MachineStaged, "m0", "m1")
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseAwaitingApproval)
	return b, term
}

func wantStale(t *testing.T, err error, words ...string) {
	t.Helper()
	var stale *starling.StaleError
	if !errors.As(err, &stale) || !errors.Is(err, starling.ErrConflict) || stale.Field != "plan" || stale.Hint == "" {
		t.Fatalf("not refused as stale: %v", err)
	}
	for _, w := range words {
		if !strings.Contains(err.Error(), w) {
			t.Errorf("%q does not say %q", err, w)
		}
	}
}

func TestApprovalIsBoundToThePlanThatWasShown(t *testing.T) {
	b, term := awaiting(t, nil)
	shown := b.PlanOf("d1")
	if shown.Deployment != "d1" || !slices.ContainsFunc(shown.WaitsFor, func(w starling.PlanWait) bool { return w.Kind == starling.WaitApproval }) {
		t.Errorf("%+v", shown)
	}
	if len(shown.Regions) != 1 || shown.Regions[0].Machines != 2 || shown.Regions[0].Held != 2 || !shown.Regions[0].Placed {
		t.Errorf("regions %+v", shown.Regions)
	}
	b.Reapply(func(a *starling.App) { a.Deploy.Keep = 7 })
	_, err := b.Server.Deploy.Approve(t.Context(), "ann", "d1", shown.ID)
	wantStale(t, err, "the spec of app web was changed")
	_, err = b.Server.Deploy.Approve(t.Context(), "ann", "d1", starling.Digest{})
	wantStale(t, err, "has changed since it was submitted")
	again := b.PlanOf("d1")
	if again.ID == shown.ID || again.Spec != shown.Spec || again.ChangedTo.IsZero() {
		t.Fatalf("the changed plan: %+v", again)
	}
	d, err := b.Server.Deploy.Approve(t.Context(), "ann", "d1", again.ID)
	if err != nil {
		t.Fatal(err)
	}
	if d.Phase != starling.PhaseRollingOut || d.Approval == nil || d.Approval.By != "ann" || d.Approval.Plan != again.ID || d.Approval.At.IsZero() {
		t.Errorf("%s, approval %+v", d.Phase, d.Approval)
	}
	b.Report(term, "web", starling.MachineHealthy, "m0", "m1")
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseSucceeded)
	if p := b.PlanOf("d1"); !p.Previous.Artifact.IsZero() || len(p.WaitsFor) != 0 {
		t.Errorf("after the end: %+v", p)
	}
}

// What changes between the leader's look and the commit is seen by the state machine.
func TestApprovalOfAPlanThatChangesMeanwhile(t *testing.T) {
	b, _ := awaiting(t, nil)
	shown := b.PlanOf("d1")
	for _, stale := range []raftfsm.Approve{
		{ID: "d1", Plan: shown.ID, Revision: shown.Revision + 1},
		{ID: "d1", Plan: shown.ID, Revision: shown.Revision, Previous: starling.Generation{Epoch: 1, Sequence: 9}},
	} {
		cmd, err := raftfsm.NewCommand(raftfsm.TypeApprove, b.Clock.Now(), "ann", stale)
		if err != nil {
			t.Fatal(err)
		}
		results, err := b.Raft.Propose(t.Context(), cmd)
		if err != nil {
			t.Fatal(err)
		}
		wantStale(t, results[0].Err, "has changed")
	}
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseAwaitingApproval)
	if _, err := b.Server.Deploy.Approve(t.Context(), "ann", "d1", shown.ID); err != nil {
		t.Fatal(err)
	}
}

func TestApprovalWithoutAPlan(t *testing.T) {
	b, _ := awaiting(t, func(a *starling.App) { a.Deploy.Strategy.ApprovalPlan = true })
	_, err := b.Server.Deploy.Act(t.Context(), "ann", "d1", starling.ActionApprove, starling.ActionOptions{})
	wantStale(t, err, "must include the hash")
	if _, err := b.Server.Deploy.Approve(t.Context(), "ann", "d1", b.PlanOf("d1").ID); err != nil {
		t.Error(err)
	}
	b, _ = awaiting(t, nil)
	b.Reapply(nil) // the same again is no change
	d, err := b.Server.Deploy.Act(t.Context(), "ann", "d1", starling.ActionApprove, starling.ActionOptions{})
	if err != nil || d.Approval == nil || !d.Approval.Plan.IsZero() {
		t.Errorf("%v, %v", d, err)
	}
}

func TestPlanOfASubmission(t *testing.T) {
	b, term := awaiting(t, nil)
	if _, err := b.Server.Deploy.Approve(t.Context(), "ann", "d1", b.PlanOf("d1").ID); err != nil {
		t.Fatal(err)
	}
	busy, err := b.Server.Deploy.Plan(t.Context(), starling.PlanRequest{App: "web"})
	if err != nil || len(busy.WaitsFor) == 0 || busy.WaitsFor[0].Kind != starling.WaitDeployment || !busy.Change {
		t.Errorf("beside another deployment: %+v, %v", busy, err)
	}
	b.Report(term, "web", starling.MachineHealthy, "m0", "m1")
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseSucceeded)

	plan := func(req starling.PlanRequest) *starling.Plan {
		t.Helper()
		req.App = "web"
		p, err := b.Server.Deploy.Plan(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	same := plan(starling.PlanRequest{})
	if same.Change || len(same.Changes) != 0 || same.Artifact != b.Deployment("d1").Artifact || same.Bytes.New != 0 || same.Regions[0].Held != 2 {
		t.Errorf("of what runs: %+v", same)
	}
	if same.User != "" || same.Users["root"] != 2 {
		t.Errorf("the plan says that it runs as %q, %v", same.User, same.Users)
	}
	app, _ := b.Server.Replica.App("web")
	spec := *app
	spec.Deploy.Targets = "name == m1"
	narrowed := plan(starling.PlanRequest{Spec: &spec})
	if !narrowed.Change || len(narrowed.Changes) != 1 || narrowed.Changes[0].Field != "deploy.targets" || narrowed.Regions[0].Machines != 1 || narrowed.ID == same.ID {
		t.Errorf("with another spec: %+v", narrowed)
	}
	sha := strings.Repeat("ab", 20)
	unbuilt := plan(starling.PlanRequest{SHA: sha})
	if !unbuilt.Change || !unbuilt.Artifact.IsZero() || !unbuilt.Bytes.Estimated || unbuilt.Bytes.Cached || unbuilt.Stages[1].Stage != starling.StageBuild {
		t.Errorf("of a commit: %+v", unbuilt)
	}
	waits := func(p *starling.Plan, kind string) bool {
		return slices.ContainsFunc(p.WaitsFor, func(w starling.PlanWait) bool { return w.Kind == kind })
	}
	if waits(unbuilt, starling.WaitWorker) || waits(unbuilt, starling.WaitQueue) || !waits(unbuilt, starling.WaitGate) {
		t.Errorf("with an idle worker: %+v", unbuilt.WaitsFor)
	}
	b.App("api", nil)
	b.Submit("d2", "api", starling.Digest{})
	if p := plan(starling.PlanRequest{SHA: sha}); !waits(p, starling.WaitQueue) {
		t.Errorf("behind a build: %+v", p.WaitsFor)
	}
	b.Members.Alive("w1", false)
	b.Look(term)
	if p := plan(starling.PlanRequest{SHA: sha}); !waits(p, starling.WaitWorker) {
		t.Errorf("without workers: %+v", p.WaitsFor)
	}
	for _, bad := range []starling.PlanRequest{{App: "none"}, {App: "web", Artifact: starling.DigestOf([]byte("none"))}} {
		if _, err := b.Server.Deploy.Plan(t.Context(), bad); !errors.Is(err, starling.ErrNotFound) {
			t.Errorf("%+v: %v", bad, err)
		}
	}
}

func TestPlanTellsOfRegionOrderAndFreezes(t *testing.T) {
	bubble.Test(t, testPlanTellsOfRegionOrderAndFreezes)
}

func testPlanTellsOfRegionOrderAndFreezes(t *testing.T) {
	b := servertest.NewBench(t, "us", func(c *server.Config) { c.Regions = map[string][]string{"ap": {"ap1:1"}, "eu": {"eu1:1"}} })
	term := b.Elect()
	frozen := starling.Freeze{Name: "year-end", From: "00:00", To: "24:00"}
	b.App("web", func(a *starling.App) {
		a.Deploy.Strategy.Regions = [][]string{{"us"}, {"eu"}}
		a.Deploy.Strategy.Freeze = []starling.Freeze{frozen}
		a.Deploy.Strategy.Approval = true
	})
	b.Look(term)
	p, err := b.Server.Deploy.Plan(t.Context(), starling.PlanRequest{App: "web", SHA: strings.Repeat("ab", 20)})
	if err != nil || len(p.Regions) != 3 || p.Regions[0].Name != "us" || p.Regions[1].Name != "eu" || p.Regions[2].Name != "ap" {
		t.Fatalf("%+v, %v", p, err)
	}
	if !slices.ContainsFunc(p.WaitsFor, func(w starling.PlanWait) bool {
		return w.Kind == starling.WaitFreeze && strings.Contains(w.Text, "year-end")
	}) {
		t.Errorf("waits for %+v", p.WaitsFor)
	}
}

// A plan in hand is no way around a freeze.
func TestApprovalByPlanWaitsForTheFreeze(t *testing.T) {
	b, _ := awaiting(t, func(a *starling.App) {
		a.Deploy.Strategy.Freeze = []starling.Freeze{{Name: "later", From: "2027-01-01T00:00:00Z", Until: "2028-01-01T00:00:00Z"}}
	})
	shown := b.PlanOf("d1")
	if _, err := b.Server.Deploy.Approve(t.Context(), "ann", "d1", shown.ID); err != nil {
		t.Errorf("outside the window: %v", err)
	}
	b, _ = awaiting(t, func(a *starling.App) {
		a.Deploy.Strategy.Freeze = []starling.Freeze{{Name: "now", From: "2000-01-01T00:00:00Z", Until: "2500-01-01T00:00:00Z"}}
	})
	if _, err := b.Server.Deploy.Approve(t.Context(), "ann", "d1", b.PlanOf("d1").ID); !errors.Is(err, starling.ErrConflict) || !strings.Contains(err.Error(), "frozen by now") {
		t.Errorf("within it: %v", err)
	}
}

func TestAFreezeHoldsADeploymentOnEveryScreen(t *testing.T) {
	b, _ := awaiting(t, func(a *starling.App) {
		a.Deploy.Strategy.Freeze = []starling.Freeze{{Name: "now", From: "2000-01-01T00:00:00Z", Until: "2500-01-01T00:00:00Z"}}
	})
	why, errWhy := b.Server.Status.Why(t.Context(), "d1", "", "")
	apps, errApps := b.Server.Status.AppStatuses(t.Context(), "web")
	if err := errors.Join(errWhy, errApps); err != nil {
		t.Fatal(err)
	}
	if hold := why.Standing.Hold; !strings.Contains(hold, "frozen by now") || !strings.Contains(hold, "starling approve") || apps.Apps[0].Next.Standing.Hold != hold {
		t.Errorf("why has %q, and status %q", hold, apps.Apps[0].Next.Standing.Hold)
	}
}
