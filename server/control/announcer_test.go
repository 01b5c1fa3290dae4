package control

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func (w *world) wantAnnouncements(want int) {
	w.t.Helper()
	for _, r := range w.regions {
		events, _ := r.view().EventsAfter(0, 0, math.MaxInt)
		events = slices.DeleteFunc(slices.Clone(events), func(e starling.Event) bool { return e.Type != starling.EventDeploymentUnhealthy })
		if len(events) != want {
			w.t.Fatalf("want %d announcements in %s: %+v", want, r.name, events)
		}
		want = 0 // only the home announces
	}
}

func TestOnlyAilmentsOfTheReleaseAreAnnounced(t *testing.T) {
	for name, c := range map[string]struct {
		problem func(*starling.MachineReport)
		want    int
	}{
		"unhealthy":                 {turnsUnhealthy, 1},
		"starting":                  {turnsUnhealthyWhileStarting, 0},
		"starting for too long":     {func(r *starling.MachineReport) { r.Ailing, r.Cause = true, starling.CauseStarting }, 1},
		"excused, but not starting": {func(r *starling.MachineReport) { r.Ailing, r.Stability.Excused = true, 1 }, 1},
		"broken":                    {turnsUnhealthyByItsOwnFault, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			west := w.addRegion("west", 1)
			w.release("web")
			w.skip(time.Minute)
			w.allMachines(onceSwitched(c.problem))
			west.allMachines(onceSwitched(c.problem))
			w.advance(13 * time.Second)
			w.wantAnnouncements(0)
			w.advance(2 * time.Second)
			w.wantAnnouncements(c.want)
		})
	}
}

func TestAnAnnouncementWaitsUntilANewReleaseHasRunFor15Seconds(t *testing.T) {
	w := newWorld(t, 1)
	w.release("web")
	w.allMachines(func(g *starling.Goal, r *starling.MachineReport) { keepsActivating(g, r); turnsUnhealthy(r) })
	id := w.rollOutWeb()
	w.advance(time.Minute)
	w.wantAnnouncements(0)
	w.allMachines(onceSwitched(turnsUnhealthy))
	w.reach(id, starling.PhaseSucceeded)
	w.advance(13 * time.Second)
	w.wantAnnouncements(0)
	w.advance(2 * time.Second)
	w.wantAnnouncements(1)
}

func TestAStoppedAppIsNotAnnounced(t *testing.T) {
	w := newWorld(t, 1)
	w.release("web")
	d := w.reach(w.submit(raftfsm.Submit{App: "web", Order: starling.OrderStop}), starling.PhaseSucceeded)
	if w.leader.concernsOwnRelease(w.view(), &starling.Ailment{App: "web", Generation: d.Generation}) {
		t.Error("its ailment counts")
	}
}

func TestOnlyAilmentsOfTheSettledGoalAtItsHomeConcernTheRelease(t *testing.T) {
	w := newWorld(t, 1)
	d := w.reach(w.deploy("web"), starling.PhaseRollingOut)
	concerns := func(app string, g starling.Generation) bool {
		return w.leader.concernsOwnRelease(w.view(), &starling.Ailment{App: app, Generation: g})
	}
	wantEqual(t, "during the rollout", concerns("web", d.Generation), false)
	w.reach(d.ID, starling.PhaseSucceeded)
	wantEqual(t, "after it", concerns("web", d.Generation), true)
	wantEqual(t, "another generation", concerns("web", starling.Generation{}), false)
	wantEqual(t, "an unknown app", concerns("api", d.Generation), false)
	w.leader.Conf.Region = "west"
	wantEqual(t, "in another region", concerns("web", d.Generation), false)
}
