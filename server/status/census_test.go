package status_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/control/cells"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/status"
)

func running(b *servertest.Bench, machine, id string, state starling.MachineState) starling.MachineReport {
	return starling.MachineReport{Node: machine, App: "web", State: state, Running: b.Deployment(id).Artifact, RunningDeployment: id}
}

// wantCensus compares the first app's census, written as "wanted/total" and its groups.
func wantCensus(t testing.TB, list *starling.AppStatusList, want string) *starling.AppCensus {
	t.Helper()
	c := append(list.Apps, list.Deleted...)[0].Census
	parts := []string{fmt.Sprintf("%d/%d", c.Wanted, c.Total)}
	for _, r := range c.Regions {
		for _, g := range r.Others {
			parts = append(parts, fmt.Sprintf("%d %s on %s", g.Machines, g.Reason, g.Deployment))
		}
		for _, g := range r.Unknowns {
			parts = append(parts, fmt.Sprintf("%d %s", g.Machines, g.Reason))
		}
	}
	if got := strings.Join(parts, ", "); got != want || c.Total != c.Wanted+c.Other+c.Unknown || c.Converged != (len(parts) == 1) {
		t.Fatalf("got %q, want %q: %+v", got, want, c)
	}
	if len(c.ProblemDetails) != len(c.Problems) {
		t.Errorf("the problems are %+v, but their sentences are %q", c.ProblemDetails, c.Problems)
	}
	return c
}

func statuses(t testing.TB, s *status.Service) *starling.AppStatusList {
	t.Helper()
	list, err := s.AppStatuses(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// twoReleases has m0 and m1 on d2, which differs from d1 only in a variable.
type twoReleases struct {
	*servertest.Bench
	term *replica.Term
}

func newTwoReleases(t *testing.T) *twoReleases {
	b := &twoReleases{Bench: servertest.OneRegion(t, 2)}
	b.App("web", nil)
	b.term = b.Elect()
	artifact := b.Artifact("v1")
	for _, id := range []string{"d1", "d2"} {
		b.Reapply(func(a *starling.App) { a.Deploy.Env = map[string]string{"V": id} })
		b.Submit(id, "web", artifact)
		b.RollOut(b.term, id, "m0", "m1")
	}
	b.staysOn("m0", "d2")
	b.staysOn("m1", "d2")
	b.want("2/2")
	return b
}

func (b *twoReleases) staysOn(machine, id string) {
	r := running(b.Bench, machine, id, starling.MachineHealthy)
	r.Generation = b.Deployment(id).Generation
	b.Say(b.term, r)
}

func (b *twoReleases) want(want string) *starling.AppCensus {
	b.T.Helper()
	b.Clock.Advance(status.CountsFor)
	b.Look(b.term)
	return wantCensus(b.T, statuses(b.T, b.Server.Status), want)
}

func (b *twoReleases) answers() []control.RegionAnswer {
	apps, err := b.term.State.AppCounts(b.FSM.View(), b.Clock.Now())
	if err != nil {
		b.T.Fatal(err)
	}
	return []control.RegionAnswer{{Region: "us", Apps: apps, At: b.Clock.Now()}}
}

func (b *twoReleases) merge(answers []control.RegionAnswer) *starling.AppStatusList {
	return control.MergeStatus(b.FSM.View(), "", answers, b.Clock.Now())
}

func (b *twoReleases) order(id string, o starling.Order) {
	b.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: id, App: "web", Order: o, Regions: []string{"us"}})
	b.Look(b.term)
	b.Place(b.term, b.Deployment("d1").Artifact)
	b.Run(b.term, time.Minute, time.Second, func() bool { return b.Deployment(id).Phase.Terminal() })
	servertest.WantPhase(b.T, b.Deployment(id), starling.PhaseSucceeded)
}

func TestCensusWhileTheNextReleaseIsPending(t *testing.T) {
	b := newTwoReleases(t)
	b.Reapply(func(a *starling.App) { a.Deploy.Targets = "name == m0" })
	b.Submit("d3", "web", b.Artifact("v3"))
	b.Look(b.term)
	b.want("2/2")
	b.Say(b.term, running(b.Bench, "m0", "d1", starling.MachineStaged))
	b.want("1/2, 1 behind on d1")
	if c := statuses(t, b.Server.Status).Apps[0].Condition; c != starling.ConditionUpdating {
		t.Errorf("with a machine on the wrong release: %s", c)
	}
	b.Say(b.term, starling.MachineReport{Node: "m0", App: "web", State: starling.MachineStaged})
	b.want("1/2, 1 behind on ")
}

func TestCensusOfCordonedAndAbsentMachines(t *testing.T) {
	b := newTwoReleases(t)
	b.Must(raftfsm.TypeMachineStanding, raftfsm.MachineStanding{Name: "m1", Standing: starling.StandingDraining, Cordon: true})
	b.staysOn("m1", "d1")
	b.want("1/2, 1 cordoned on d1")
	b.Members.Alive("m1", false)
	b.Speak(b.term)
	since := b.Clock.Now()
	if got := b.want("1/2, 1 absent").Regions[0].Unknowns[0].Since; !got.Equal(since) {
		t.Errorf("absent since %s, want %s", got, since)
	}
}

func TestAppOnCordonedMachinesIsNotDown(t *testing.T) {
	b := newTwoReleases(t)
	for ailing, want := range map[bool]starling.Condition{false: starling.ConditionHealthy, true: starling.ConditionDown} {
		for _, name := range []string{"m0", "m1"} {
			b.Must(raftfsm.TypeMachineStanding, raftfsm.MachineStanding{Name: name, Standing: starling.StandingDraining, Cordon: true})
			r := running(b.Bench, name, "d2", starling.MachineHealthy)
			r.Ailing = ailing
			b.Say(b.term, r)
		}
		if got := b.merge(b.answers()).Apps[0]; got.Condition != want || got.Census.Converged == ailing {
			t.Errorf("%+v, want %s", got, want)
		}
	}
}

func TestSilentMachinesAreNotUpdating(t *testing.T) {
	b := newTwoReleases(t)
	other := b.answers()[0]
	other.Region = "eu"
	b.Members.Alive("m0", false)
	b.Members.Alive("m1", false)
	var seen []starling.Condition
	b.Run(b.term, 2*cells.SpeakWithin, time.Second, func() bool {
		seen = append(seen, b.merge(b.answers()).Apps[0].Condition)
		if c := b.merge(append(b.answers(), other)).Apps[0].Condition; c != starling.ConditionHealthy {
			t.Fatalf("with healthy machines in another region: %s", c)
		}
		return false
	})
	if got := fmt.Sprint(slices.Compact(seen)); got != "[healthy unknown down]" {
		t.Errorf("conditions: %s", got)
	}
}

func TestCensusOfAStoppedAndDeletedApp(t *testing.T) {
	b := newTwoReleases(t)
	before := b.answers()
	b.order("d3", starling.OrderStop)
	b.want("0/2, 2 stopped on d2")
	wantCensus(t, b.merge(before), "0/2, 2 goal_differs on d2")
	b.Say(b.term, starling.MachineReport{Node: "m0", App: "web", State: starling.MachineHealthy, Leaving: true})
	b.order("d4", starling.OrderDelete)
	b.want("0/1, 1 deleted on d2")
	b.Members.Alive("m1", false)
	b.want("0/1, 1 absent")
}

func TestCensusOfANewLeader(t *testing.T) {
	b := newTwoReleases(t)
	b.Members.Alive("m0", false)
	b.Members.Alive("m1", false)
	b.term = b.Elect()
	b.want("0/2, 2 region_silent")
	b.Clock.Advance(rpc.CellSilentAfter)
	b.want("0/2, 2 absent")
}

func TestCensusIsBounded(t *testing.T) {
	b := servertest.OneRegion(t, 100)
	term := servertest.ToStaging(t, b, nil)
	var reports []starling.MachineReport
	for _, n := range servertest.MachineNodes("us", 100) {
		r := running(b, n.Name, "d1", starling.MachineFetching)
		r.RunningDeployment = "d-" + n.Name
		reports = append(reports, r)
	}
	b.Say(term, reports...)
	groups := len(b.CellReports()[0].Apps[0].Inventory.Groups)
	if c := statuses(t, b.Server.Status).Apps[0].Census; groups > rpc.MaxRunGroups+1 || c.Total != 100 || c.Other+c.Unknown != 100 {
		t.Errorf("%d groups: %+v", groups, c)
	}
}

func TestSilentRegionKeepsItsTotal(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewFarWorld(t)
		w.Apply("", starling.Strategy{})
		w.Await(w.Deploy('a'), starling.PhaseSucceeded)
		cfg := status.Config{Deploy: w.Server("us").Deploy, TotalsFile: filepath.Join(t.TempDir(), "totals.json")}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := status.New(w.Server("us").Replica, cfg).Run(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		w.Isolated.Store("eu")
		cut := time.Now()
		restarted := status.New(w.Server("us").Replica, cfg)
		for _, s := range []*status.Service{w.Server("us").Status, w.Server("ap").Status, restarted} {
			since := wantCensus(t, statuses(t, s), "2/3, 1 region_silent").Regions[1].Unknowns[0].Since
			if age := cut.Sub(since); age < 0 || age > 5*time.Second || time.Since(cut) > 15*time.Second {
				t.Errorf("cut off at %s, unknown since %s, named at %s", cut, since, time.Now())
			}
		}
		if c := statuses(t, status.New(w.Server("us").Replica, status.Config{Deploy: w.Server("us").Deploy})).Apps[0].Census; c.Converged || !c.Regions[1].Silent {
			t.Errorf("a new server: %+v", c)
		}
	})
}

func TestRemovedServerIsReportedButNotCounted(t *testing.T) {
	b := servertest.NewBench(t, "us", nil, servertest.Node("us", "gone", starling.RoleServer))
	before := len(b.Server.Status.RegionStatuses()[0].Servers)
	b.Members.Alive("gone", false)
	if servers, warnings := b.Server.Status.RegionStatuses()[0].Servers, b.Server.Status.Warnings(); len(servers) != before-1 || len(warnings) != 1 || !strings.Contains(warnings[0].Hint, "removed") {
		t.Errorf("servers %v, warnings %v", servers, warnings)
	}
}

func TestCensusOfADrainedMachineThatStillRunsTheApp(t *testing.T) {
	b := newTwoReleases(t)
	b.Must(raftfsm.TypeMachineStanding, raftfsm.MachineStanding{Name: "m1", Standing: starling.StandingDraining})
	r := running(b.Bench, "m1", "d2", starling.MachineFailed)
	r.Leaving = true
	b.Say(b.term, r)
	b.want("1/2, 1 cordoned on d2")
}

func TestSecretCannotBeDeletedWhileAMachineRunsAReleaseWithIt(t *testing.T) {
	b := newTwoReleases(t)
	b.Must(raftfsm.TypeSecretSet, raftfsm.SecretSet{App: "web", Name: "KEY", Sealed: []byte("x")})
	deploy := func(id string, secrets ...string) {
		b.Reapply(func(a *starling.App) { a.Deploy.Secrets = secrets })
		b.Submit(id, "web", b.Deployment("d1").Artifact)
		b.RollOut(b.term, id, "m0", "m1")
	}
	deploy("d3", "KEY")
	deploy("d4")
	b.staysOn("m0", "d4")
	b.Say(b.term, running(b.Bench, "m1", "d3", starling.MachineStaged))
	b.want("1/2, 1 waiting on d3")
	if err := b.Server.Secrets.DeleteSecret(t.Context(), "ann", "web", "KEY"); !errors.Is(err, starling.ErrConflict) {
		t.Fatalf("got %v", err)
	}
	b.staysOn("m1", "d4")
	b.want("2/2")
	if err := b.Server.Secrets.DeleteSecret(t.Context(), "ann", "web", "KEY"); err != nil {
		t.Fatal(err)
	}
}

func TestServerWithoutStateListsTheAppsOfOtherRegions(t *testing.T) {
	b := newTwoReleases(t)
	list := control.MergeStatus(raftfsm.New("eu").View(), "", b.answers(), b.Clock.Now())
	if len(list.Deleted) != 1 || list.Deleted[0].Census.Converged {
		t.Errorf("got %+v", list)
	}
}

func TestCensusKeepsAnAbsentMachineOfEarlierTargets(t *testing.T) {
	b := newTwoReleases(t)
	b.Reapply(func(a *starling.App) { a.Deploy.Targets = "name == m0" })
	for _, id := range []string{"d3", "d4"} {
		b.Submit(id, "web", b.Deployment("d1").Artifact)
		b.Look(b.term)
		b.Say(b.term, starling.MachineReport{Node: "m1", App: "web", State: starling.MachineHealthy, Leaving: true})
		b.RollOut(b.term, id, "m0")
	}
	b.Clock.Advance(time.Hour)
	b.term = b.Elect() // and no machine reports, so nobody knows that m1 has stopped
	b.Clock.Advance(time.Minute)
	b.term.State.Decide(b.FSM.View(), b.Clock.Now())
	wantCensus(t, b.merge(b.answers()), "0/2, 2 absent")
}

func TestStopNeedsNoArtifact(t *testing.T) {
	b := newTwoReleases(t)
	b.term = b.Elect() // no cache has reported to it
	b.Must(raftfsm.TypeArtifactPlaced, raftfsm.ArtifactPlaced{Artifact: b.Deployment("d1").Artifact, Lost: true})
	b.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "d3", App: "web", Order: starling.OrderStop, Regions: []string{"us"}})
	b.Run(b.term, time.Minute, time.Second, func() bool { return b.Deployment("d3").Phase.Terminal() })
	servertest.WantPhase(t, b.Deployment("d3"), starling.PhaseSucceeded)
}

func TestCensusCountsAbsentMachinesAfterARestore(t *testing.T) {
	b := &twoReleases{Bench: servertest.OneRegion(t, 2)}
	b.RollOut(servertest.ToStaging(t, b.Bench, func(a *starling.App) { a.Deploy.Targets = "name == m0" }), "d1", "m0")
	wantWithoutReports := func(want string) {
		b.term = b.Elect()
		b.Clock.Advance(time.Minute)
		b.term.State.Decide(b.FSM.View(), b.Clock.Now())
		wantCensus(t, b.merge(b.answers()), want)
	}
	wantWithoutReports("0/1, 1 absent")
	var snapshot bytes.Buffer
	if err := b.FSM.View().WriteSnapshot(&snapshot); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Server.Operator.RestoreSnapshot(t.Context(), "ann", &snapshot); err != nil {
		t.Fatal(err)
	}
	wantWithoutReports("0/2, 2 absent") // a lost deployment may have targeted m1
}

func TestMachinesStayHealthyAsARevertBegins(t *testing.T) {
	b := newTwoReleases(t)
	b.Submit("d3", "web", b.Artifact("v3"))
	b.Look(b.term)
	if _, err := b.Server.Deploy.Act(t.Context(), "ann", "d3", starling.ActionCancel, starling.ActionOptions{}); err != nil {
		t.Fatal(err)
	}
	b.Look(b.term)
	if got := b.answers()[0].Apps["web"]; got.Healthy != 2 {
		t.Errorf("%+v", got)
	}
}
