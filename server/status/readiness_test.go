package status_test

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestReadinessIsTheShareThatHoldsARelease(t *testing.T) {
	b := servertest.OneRegion(t, 4)
	b.App("web", nil)
	term := b.Elect()
	machines := []string{"m0", "m1", "m2", "m3"}
	v1, v2 := b.Artifact("v1"), b.Artifact("v2")
	b.Submit("d1", "web", v1)
	b.RollOut(term, "d1", machines...)
	b.Submit("d2", "web", v2)
	b.RollOut(term, "d2", machines...)
	for _, m := range machines[:3] { // the fourth has removed it
		b.Say(term, starling.MachineReport{Node: m, App: "web", State: starling.MachineHealthy, Running: v2, Kept: []starling.Digest{v2, v1}})
	}
	all, err := b.Server.Status.Readiness(t.Context(), "web")
	if err != nil || len(all) != 2 {
		t.Fatalf("%+v, %v", all, err)
	}
	now, before := all[0].Readiness, all[1].Readiness
	if !now.Current || now.Held != 4 || now.Share != 1 || !now.Regions[0].Placed {
		t.Errorf("what runs: %+v", now)
	}
	if before.Current || before.Held != 3 || before.Machines != 4 || before.Share != 0.75 || before.RollbackMS <= 0 || !strings.Contains(before.Basis, "1 machines that lack it") {
		t.Errorf("the one before: %+v", before)
	}
	bad := rpc.ReadinessRequest{App: "web", Targets: "role ="}
	if _, err := term.State.Readiness(b.FSM.View(), &bad, term.Now()); !starling.IsInvalid(err) {
		t.Errorf("%+v: %v", bad, err)
	}
}

func TestReadinessOfARegionThatDoesNotAnswer(t *testing.T) {
	bubble.Test(t, testReadinessOfARegionThatDoesNotAnswer)
}

func testReadinessOfARegionThatDoesNotAnswer(t *testing.T) {
	b := servertest.NewBench(t, "us", func(c *server.Config) { c.Regions = map[string][]string{"eu": {"eu1:7471"}} }, servertest.MachineNodes("us", 1)...)
	b.App("web", nil)
	term := b.Elect()
	b.Look(term)
	p, err := b.Server.Deploy.Plan(t.Context(), starling.PlanRequest{App: "web", SHA: strings.Repeat("ab", 20)})
	if err != nil || len(p.Regions) != 2 || p.Regions[0].Machines != -1 || p.Regions[1].Machines != 1 {
		t.Fatalf("%+v, %v", p, err)
	}
	told := false
	for _, w := range p.WaitsFor {
		told = told || w.Kind == starling.WaitRegion && strings.Contains(w.Text, "eu")
	}
	if !told {
		t.Errorf("waits for %+v", p.WaitsFor)
	}
}
