package appio_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/appio"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// routed is an app with a host name, in a cell of two machines.
type routed struct {
	*servertest.Bench
	relay   *cellServing
	term    *replica.Term
	tickets []rpc.Ticket
	reports uint64
}

func newRouted(t *testing.T) *routed {
	r := &routed{relay: new(cellServing)}
	r.Bench = benchWithSpeaker(t, r.relay)
	r.term = servertest.ToStaging(t, r.Bench, func(a *starling.App) {
		a.Deploy.Hosts, a.Deploy.Health = []string{"shop.example"}, &starling.Health{TCP: "127.0.0.1:$PORT", Deadline: starling.Duration(2 * time.Minute)}
	})
	r.tickets = r.Enlist(2)
	r.Look(r.term)
	return r
}

// report has the cell say who serves, after a pause.
func (r *routed) report(pause time.Duration, servers ...rpc.CellServer) {
	g, _ := r.FSM.View().Goal("web")
	slots := []int{r.tickets[0].Slot, r.tickets[1].Slot}
	r.reports++
	r.relay.say(r.reports, slots, servers...)
	r.Clock.Advance(max(pause, appio.ServeLookMax))
	r.CellReport(r.term, "m0", r.tickets[0].Cell, slots, rpc.CellApp{App: "web", Generation: g.Generation, Revision: g.Revision, Serving: r.reports})
}

// want checks that the ingress and the endpoints agree on the ports that get visitors.
func (r *routed) want(when string, ports ...int) {
	r.T.Helper()
	addresses, ingressErr := r.Server.AppIO.IngressAddresses(r.T.Context(), "")
	list, listErr := r.Server.AppIO.Endpoints(r.T.Context(), "web", "", 0, 0)
	if err := errors.Join(ingressErr, listErr); err != nil {
		r.T.Fatalf("%s: %v", when, err)
	}
	var listed, want []string
	for _, e := range list.List {
		if e.GetsVisitors {
			listed = append(listed, fmt.Sprint(e.Address, ":", e.Port))
		}
	}
	for _, port := range ports {
		want = append(want, fmt.Sprint("10.0.0.", port-80, ":", port))
	}
	if routes := addresses(starling.IngressRoute{App: "web", Process: "web"}).Addresses; !slices.Equal(routes, want) || !slices.Equal(listed, want) {
		r.T.Errorf("%s: the ingress gets %v and the endpoints say %v, want %v", when, routes, listed, want)
	}
}

func TestTheLastEndpointsStayWhileTheyAreSlowOrSwitch(t *testing.T) {
	r, m0, m1 := newRouted(t), serves("m0", 80), serves("m1", 81)
	slow, crashed := m0, m0
	slow.Doubt, crashed.Ailing = starling.DoubtSlow, true
	r.report(0, slow, m1)
	r.want("one is slow", 81)
	r.report(0, slow)
	r.want("and the other switches", 80, 81)
	r.report(3*time.Minute-time.Second, slow)
	r.want("for as long as its start may take", 80, 81)
	r.report(0, slow)
	r.want("but no longer", 80)
	r.report(0, crashed)
	r.want("the last one has crashed", 80)
	r.report(time.Minute+time.Second, crashed)
	r.want("and does not recover")
	r.report(0, m0, m1)
	r.want("both serve", 80, 81)
	r.report(0)
	r.want("both switch", 80, 81)
	if _, err := r.Server.Fleet.SetStanding(t.Context(), "ann", starling.StandingChange{Name: "m0", To: starling.StandingDraining}); err != nil {
		t.Fatal(err)
	}
	r.report(0)
	r.want("one of them is drained", 81)
}

func TestANewLeaderKeepsTheEndpointsOfASilentCell(t *testing.T) {
	r := newRouted(t)
	r.report(0, serves("m0", 80), serves("m1", 81))
	r.want("at first", 80, 81)
	for range 12 {
		r.Clock.Advance(2 * time.Second)
		r.report(0, serves("m0", 80), serves("m1", 81))
		r.Server.AppIO.NoteIngressPoll("edge")
	}
	r.want("after the polls", 80, 81)
	r.Server.AppIO.CopyHandover(t.Context())
	r.term = r.Elect()
	r.Look(r.term)
	r.want("just after the election", 80, 81)
	r.Clock.Advance(time.Hour)
	r.want("while the cell is silent", 80, 81)
	if all := r.Server.Status.Warnings(); !slices.ContainsFunc(all, func(w starling.Warning) bool { return w.Kind == starling.WarningIngress && w.Subject == "edge" }) {
		t.Errorf("the ingress has not polled the new leader: %+v", all)
	}
	r.report(0, serves("m1", 81))
	r.want("when it reports", 81)
}

func TestInheritedEndpointsDoNotReturn(t *testing.T) {
	r := newRouted(t)
	if all := r.Enlist(8); all[7].Cell == r.tickets[0].Cell {
		t.Fatal("the test needs a second cell, which stays silent")
	}
	r.report(time.Minute, serves("m0", 80))
	r.want("at first", 80)
	r.Server.AppIO.CopyHandover(t.Context())
	r.term = r.Elect()
	r.Look(r.term)
	r.report(time.Minute, serves("m0", 80))
	r.want("after the election", 80)
	r.Server.AppIO.CopyHandover(t.Context())
	r.term = r.Elect()
	r.Look(r.term)
	r.Clock.Advance(time.Hour)
	r.want("after a second election, while both cells are silent", 80)
	r.report(time.Minute, serves("m0", 80))
	r.want("when the first reports", 80)
	if _, err := r.Server.Fleet.SetStanding(t.Context(), "ann", starling.StandingChange{Name: "m0", To: starling.StandingDraining}); err != nil {
		t.Fatal(err)
	}
	r.report(0)
	r.want("after the drain")
}
