package status_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// Progress is told when it changes, twice a second at most, and once more at the end.
func TestProgressIsToldAtABoundedRate(t *testing.T) {
	b := servertest.OneRegion(t, 3)
	term := servertest.ToStaging(t, b, nil)
	var version uint64
	ask := func() []starling.DeploymentProgress {
		news, next := term.State.ProgressSince(b.FSM.View(), version, b.Clock.Now())
		version = next
		return news
	}
	b.Clock.Advance(control.ProgressEvery)
	first := ask()
	if len(first) != 1 || first[0].Phase != starling.PhaseStaging || first[0].Machines.Target != 3 || len(first[0].Regions) != 1 {
		t.Fatalf("first %+v", first)
	}
	if n := len(term.State.Progress.Stages["d1"]); n == 0 {
		t.Error("its stages are not estimated")
	}
	b.Report(term, "web", starling.MachineStaged, "m0")
	b.Look(term)
	if news := ask(); len(news) != 0 {
		t.Errorf("at once: %+v", news)
	}
	b.Clock.Advance(control.ProgressEvery)
	news := ask()
	if len(news) != 1 || news[0].Machines.Staged != 1 || news[0].Regions[0].Staged != 1 || !news[0].Regions[0].Heard {
		t.Errorf("after half a second: %+v", news)
	}
	if took := news[0].At.Sub(news[0].PhaseAt); news[0].LeftMS != 2*took.Milliseconds() {
		t.Errorf("one of three took %s, %d ms are left", took, news[0].LeftMS)
	}
	b.Clock.Advance(control.ProgressEvery)
	if news := ask(); len(news) != 0 {
		t.Errorf("nothing has changed: %+v", news)
	}
	b.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: "d1", Phase: starling.PhaseCancelled, Reason: "cancelled by ann"})
	b.Clock.Advance(control.ProgressEvery)
	if news := ask(); len(news) != 1 || news[0].Phase != starling.PhaseCancelled || news[0].Reason != "cancelled by ann" {
		t.Errorf("the end: %+v", news)
	}
	b.Clock.Advance(control.ProgressEndedFor + control.ProgressEvery)
	if ask(); len(term.State.Progress.Told)+len(term.State.Progress.Stages) != 0 {
		t.Errorf("kept after the end: %+v, %+v", term.State.Progress.Told, term.State.Progress.Stages)
	}
}

// A server that does not lead hears of progress from those that do, its own region's
// leader and another's.
func TestProgressOfAnotherRegion(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewWire()
		us := servertest.NewBench(t, "us", func(c *server.Config) {
			c.Regions = map[string][]string{"eu": {"s1.eu:7471"}}
			c.DialControl = w.Dialer(servertest.Identity(servertest.Node("us", "s1", starling.RoleServer)))
			c.Now = time.Now
		})
		t.Cleanup(us.Server.Replica.Transport.CloseIdleConnections)
		eu := servertest.NewBench(t, "eu", func(c *server.Config) { c.Now = time.Now })
		eu.App("web", nil)
		eu.Submit("d1", "web", eu.Artifact("v1"), "eu")
		eu.Elect()
		w.Serve(t, "s1.eu:7471", eu.Server.RPC())
		us.App("own", nil)
		us.Submit("d2", "own", us.Artifact("v1"), "us")
		us.Elect()

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var mu sync.Mutex
		heard := map[string]starling.Phase{}
		us.Server.Status.FollowProgress(ctx, func(news []starling.DeploymentProgress) {
			mu.Lock()
			defer mu.Unlock()
			for _, p := range news {
				heard[p.Deployment+" of "+p.Home] = p.Phase
			}
			if len(heard) == 2 {
				cancel()
			}
		})
		if heard["d1 of eu"] != starling.PhaseQueued || heard["d2 of us"] != starling.PhaseQueued {
			t.Errorf("heard %v", heard)
		}
		res, err := servertest.ClientOf(eu.Server, servertest.EUServer).Progress(t.Context(), "another term", 99, time.Second)
		if err != nil || len(res.Deployments) != 1 {
			t.Errorf("with a version of another term: %+v, %v", res, err)
		}
		again, err := servertest.ClientOf(eu.Server, servertest.EUServer).Progress(t.Context(), res.Term, res.Version, control.ProgressEvery)
		if err != nil || len(again.Deployments) != 0 || again.Version != res.Version {
			t.Errorf("without news: %+v, %v", again, err)
		}
	})
}
