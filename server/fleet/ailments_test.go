package fleet_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/control/bounds"
	"github.com/starlingdeploy/starling/server/fleet"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// What begins to fail after a success is told at once, from machines in several cells, and again
// when all is well.
func TestAilmentsAfterASuccess(t *testing.T) {
	f := servertest.NewCellFleet(t, 4, 6)
	f.Place(f.Term, f.Goal().Artifact)
	for range 8 {
		f.Clock.Advance(time.Second)
		f.Say(0, starling.MachineHealthy, 0, 1, 2, 3)
		f.Say(4, starling.MachineHealthy, 4, 5)
		f.Look(f.Term)
	}
	servertest.WantPhase(t, f.Deployment("d1"), starling.PhaseSucceeded)
	if all := f.Server.Status.Ailments(); len(all) != 0 {
		t.Fatalf("all are well: %+v", all)
	}
	var version uint64
	progress := func() []starling.DeploymentProgress {
		f.Clock.Advance(control.ProgressEvery)
		news, next := f.Term.State.ProgressSince(f.FSM.View(), version, f.Clock.Now())
		version = next
		return news
	}
	progress()

	f.Ailing(0, []int{0, 1, 2, 3}, map[int]string{1: "no database", 2: "no database"})
	f.Ailing(4, []int{4, 5}, map[int]string{5: "it crashed\nagain"})
	f.Clock.Advance(time.Second)
	all := f.Server.Status.Ailments()
	if len(all) != 1 || all[0].App != "web" || all[0].Region != "us" || all[0].Deployment != "d1" || all[0].Machines != 3 || all[0].Targets != 6 || len(all[0].Samples) != 3 {
		t.Fatalf("%+v", all)
	}
	if news := progress(); len(news) != 1 || news[0].Phase != starling.PhaseSucceeded || len(news[0].Ailments) != 1 || news[0].Ailments[0].Machines != 3 {
		t.Errorf("progress %+v", news)
	}
	f.Clock.Advance(time.Minute)
	f.Ailing(0, []int{0, 1, 2, 3}, map[int]string{1: "no database", 2: "no database"})
	f.Ailing(4, []int{4, 5}, map[int]string{5: "it crashed\nagain"})
	w, err := f.Server.Status.Why(t.Context(), "d1", "", "")
	if err != nil || len(w.Ailments) != 1 || len(w.Answer) != 1 {
		t.Fatalf("%+v, %v", w, err)
	}
	for _, want := range []string{"App web is unhealthy on 3 of 6 machines in us for 1m", "m1, m2: no database; m5: it crashed again."} {
		if !strings.Contains(w.Answer[0], want) {
			t.Errorf("the answer lacks %q: %s", want, w.Answer[0])
		}
	}

	f.Ailing(0, []int{0, 1, 2, 3}, nil)
	f.Ailing(4, []int{4, 5}, nil)
	f.Clock.Advance(time.Second)
	if all := f.Server.Status.Ailments(); len(all) != 0 {
		t.Errorf("all are well again: %+v", all)
	}
	if news := progress(); len(news) != 1 || len(news[0].Ailments) != 0 {
		t.Errorf("progress %+v", news)
	}
	f.Clock.Advance(control.ProgressEndedFor)
	if progress(); len(f.Term.State.Progress.Told) != 0 {
		t.Errorf("kept after the end: %+v", f.Term.State.Progress.Told)
	}
}

// Machines in more cells than are asked for a list are shown with what their cells have named.
func TestProblemsInAListOfManyCells(t *testing.T) {
	f := servertest.NewCellFleet(t, 2, 2*(fleet.MaxCellsAsked+1))
	f.Ailing(0, []int{0, 1}, map[int]string{1: "no database"})
	for _, n := range f.Server.Fleet.Nodes(t.Context(), starling.NodeFilter{Role: starling.RoleMachine}) {
		want := ""
		if n.Name == "m1" {
			want = "web: no database"
		}
		if n.Problem != want {
			t.Errorf("%s: problem %q, want %q", n.Name, n.Problem, want)
		}
	}
}

// Regions tell each other, within bounds.
func TestAilmentsOfOtherRegions(t *testing.T) {
	b := servertest.NewBench(t, "us", nil)
	term := b.Elect()
	var many []starling.Ailment
	for i := range 2 * bounds.MaxToldAilments {
		many = append(many, starling.Ailment{App: fmt.Sprintf("app%03d", i), Region: "spoofed", Machines: 1, Targets: 2,
			Samples: make([]starling.FailureSample, 100)})
	}
	many[0].Samples[0].Reason = strings.Repeat("x", 10000)
	term.State.Dirs.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: "eu", Ailments: many}}, b.Clock.Now())
	all := b.Server.Status.Ailments()
	if len(all) != bounds.MaxToldAilments || all[0].Region != "eu" || len(all[0].Samples) != bounds.MaxToldSamples || len(all[0].Samples[0].Reason) > bounds.MaxToldReasonBytes {
		t.Errorf("%d, the first %+v", len(all), all[0])
	}
	b.Clock.Advance(bounds.RegionSeenWithin)
	if all := b.Server.Status.Ailments(); len(all) != 0 {
		t.Errorf("of a silent region: %d", len(all))
	}
}

// A machine that failed counts once its deployment has ended: before that the deployment tells of it.
func TestFailedMachinesAreAilmentsAfterTheEnd(t *testing.T) {
	registry := prometheus.NewRegistry()
	b := servertest.NewBench(t, "us", func(c *server.Config) { c.Metrics = registry }, append(servertest.MachineNodes("us", 3), servertest.Node("us", "c1", starling.RoleCache))...)
	term := servertest.ToStaging(t, b, func(a *starling.App) { a.Deploy.Strategy.MaxFailed = "1" })
	b.Report(term, "web", starling.MachineFailed, "m0")
	b.Report(term, "web", starling.MachineStaged, "m1", "m2")
	if all := b.Server.Status.Ailments(); len(all) != 0 {
		t.Errorf("during the deployment: %+v", all)
	}
	b.Run(term, 5*time.Second, 100*time.Millisecond, func() bool { return b.Deployment("d1").Phase == starling.PhaseRollingOut })
	b.Report(term, "web", starling.MachineHealthy, "m1", "m2")
	b.Run(term, 5*time.Second, 100*time.Millisecond, func() bool { return b.Deployment("d1").Phase.Terminal() })
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseSucceeded)
	if all := b.Server.Status.Ailments(); len(all) != 1 || all[0].Machines != 1 || all[0].Targets != 3 || all[0].Samples[0].Reason != "because of m0" {
		t.Errorf("afterwards: %+v", all)
	}
	if got := metricText(t, registry, "starling_ailing_machines"); got != `starling_ailing_machines{app="web"} 1` {
		t.Errorf("metrics: %s", got)
	}
}

// What a release did well before and does not any more holds a wave up, and the reason says so; at home as well,
// of whatever another region says.
func TestAilmentsInWhatADeploymentWaitsFor(t *testing.T) {
	b := servertest.OneRegion(t, 3)
	term := servertest.ToStaging(t, b, nil)
	b.Report(term, "web", starling.MachineStaged, "m0", "m1", "m2")
	b.Look(term)
	b.Report(term, "web", starling.MachineHealthy, "m0", "m1")
	b.Say(term, starling.MachineReport{Node: "m2", App: "web", State: starling.MachineActivating, Reason: "no\ndatabase", Ailing: true})
	b.Look(term)
	y, err := b.Server.Status.Why(t.Context(), "d1", "", "")
	const want = "2 of 3 machines of wave 1 healthy in us, 1 no longer healthy (m2: no database)"
	if err != nil || len(y.WaitsFor) != 1 || y.WaitsFor[0] != want {
		t.Errorf("waits for %q, %v", y.WaitsFor, err)
	}
	r, ok := term.State.ReportOn(b.FSM.View(), "web", b.Clock.Now())
	if !ok || r.Ailing == nil || r.Ailing.Machines != 1 {
		t.Errorf("told to the app's home: %+v", r)
	}
	r.Ailing = &starling.Ailing{Machines: -1, Samples: make([]starling.FailureSample, 1000)}
	if err := bounds.CheckReport(&r); err != nil || r.Ailing.Machines != 0 || len(r.Ailing.Samples) != starling.MaxFailureSamples {
		t.Errorf("taken from another region: %+v, %v", r.Ailing, err)
	}
}
