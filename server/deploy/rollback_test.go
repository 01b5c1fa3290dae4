package server

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/bubble"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/forward"
)

// twoReleases deploys twice and returns the first artifact.
func (w *farWorld) twoReleases() starling.Digest {
	good := w.await(w.deploy('1'), starling.PhaseSucceeded)
	w.await(w.deploy('2'), starling.PhaseSucceeded)
	return good.Artifact
}

func (w *farWorld) rollBack() *starling.Deployment {
	w.t.Helper()
	d, _, err := w.server("us").Rollback(w.ctx, "ann", "web", starling.RollbackOptions{}, "", starling.Origin{})
	if err != nil {
		w.t.Fatal(err)
	}
	return d
}

// switchesWithin waits until a region tells all its machines to run an artifact.
func (w *farWorld) switchesWithin(limit time.Duration, region string, artifact starling.Digest) {
	w.t.Helper()
	testenv.Until(w.t, limit, region+" switches", func() bool {
		g, _ := w.server(region).Goal("web")
		return g.Artifact == artifact && g.Cutoff == starling.CutoffAll && !g.Holds(region)
	})
}

func wantUnreachableAP(t *testing.T, d *starling.Deployment) {
	t.Helper()
	if !slices.Equal(d.UnreachableRegions, []string{"ap"}) {
		t.Errorf("%s names %v as unreachable, want ap", d.ID, d.UnreachableRegions)
	}
}

func TestRollbackSkipsAnUnreachableRegion(t *testing.T) {
	testenv.Integration(t)
	for _, name := range []string{"lost before", "lost during", "only target", "region hooks"} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				w := newFarWorld(t)
				w.apply(map[string]string{"only target": "region == ap"}[name], starling.Strategy{})
				if name == "region hooks" {
					w.addRegionHooks()
				}
				good := w.twoReleases()
				if name == "lost during" {
					w.hold.Store(true)
				} else {
					w.isolated.Store("ap")
					w.await(w.deploy('3'), starling.PhaseReplicating)
				}
				d := w.rollBack()
				w.switchesWithin(2*time.Second, "eu", good)
				time.Sleep(time.Second)
				w.isolated.Store("ap")
				w.hold.Store(false)
				d = w.await(d.ID, starling.PhaseSucceeded)
				wantUnreachableAP(t, d)
				if d.Timings.TotalMS > 15_000 {
					t.Errorf("ended after %d ms", d.Timings.TotalMS)
				}
				w.isolated.Store("")
				w.switchesWithin(15*time.Second, "ap", good)
			})
		})
	}
}

func (w *farWorld) addRegionHooks() {
	stored, _ := w.server("us").App("web")
	app := *stored
	app.Deploy.Hooks.Region = &starling.OnceHooks{Pre: []string{"pre"}, Post: []string{"post"}}
	app.SetDefaults()
	w.home(func(s *Server) error {
		_, err := s.ApplyApp(w.ctx, "ann", app, nil)
		return err
	})
	runner := &hookRunner{pass: make(chan struct{})}
	close(runner.pass)
	for region := range w.regions {
		w.join(node(region, "hooks", starling.RoleWorker), runner.act)
	}
}

func TestRevertsSkipAnUnreachableRegion(t *testing.T) {
	testenv.Integration(t)
	for _, action := range []starling.Action{starling.ActionCancel, starling.ActionAbort, "automatic"} {
		t.Run(string(action), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				w := newFarWorld(t)
				w.apply("", starling.Strategy{})
				good := w.await(w.deploy('1'), starling.PhaseSucceeded).Artifact
				w.apply("", starling.Strategy{AutoRevert: true, Regions: [][]string{{"eu"}}, Bake: starling.Duration(20 * time.Second)})
				id := w.await(w.deploy('2'), starling.PhaseRollingOut).ID
				queued := w.deploy('1') // must not hide the revert while it waits for ap
				w.isolated.Store("ap")
				time.Sleep(12 * time.Second)
				if action == "automatic" {
					w.failing.Store(true)
				} else if _, err := w.server("us").Act(w.ctx, "ann", id, action, starling.ActionOptions{}); err != nil {
					t.Fatal(err)
				}
				wantUnreachableAP(t, w.await(id, starling.PhaseCancelled, starling.PhaseFailed))
				time.Sleep(time.Second)
				w.switchesWithin(0, "eu", good)
				w.await(queued, starling.PhaseReplicating)
			})
		})
	}
}

func TestStopSkipsAnUnreachableRegion(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := newFarWorld(t)
		w.apply("region == ap", starling.Strategy{})
		w.await(w.deploy('1'), starling.PhaseSucceeded)
		w.isolated.Store("ap")
		stuck := w.await(w.deploy('2'), starling.PhaseReplicating)
		d, _, err := w.server("us").Order(w.ctx, "ann", "web", starling.OrderStop, starling.OrderOptions{}, "", starling.Origin{})
		if err != nil {
			t.Fatal(err)
		}
		w.await(stuck.ID, starling.PhaseCancelled)
		wantUnreachableAP(t, w.await(d.ID, starling.PhaseSucceeded))
	})
}

func TestRollbackBesideOlderServers(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := newFarWorld(t)
		raft := w.rafts["us"]
		raft.mu.Lock()
		raft.speaks = raftfsm.LevelPreempt - 1
		raft.mu.Unlock()
		w.apply("", starling.Strategy{})
		good := w.twoReleases()
		w.apply("", starling.Strategy{Approval: true})
		waiting := w.await(w.deploy('3'), starling.PhaseAwaitingApproval)
		if d := w.rollBack(); !slices.Contains(d.Warnings, "cancelled deployment "+waiting.ID) {
			t.Errorf("warnings %q", d.Warnings)
		}
		w.switchesWithin(2*time.Second, "eu", good)
	})
}

func TestUnreachableHomeGivesTheTakeoverCommand(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := newFarWorld(t)
		w.apply("", starling.Strategy{})
		time.Sleep(time.Second)
		w.isolated.Store("us")
		begun := time.Now()
		_, err := w.server("eu").Router.Route(forward.WithUrgency(w.ctx), "web", "")
		advised, ok := errors.AsType[*starling.Advised](err)
		if !ok || !errors.Is(err, starling.ErrUnavailable) || !strings.HasSuffix(advised.Hint, "starling region takeover us") || time.Since(begun) > 5*time.Second {
			t.Errorf("after %s: %#v", time.Since(begun), err)
		}
	})
}

func TestRollbackBesideOlderServersShowsTheRevert(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := newFarWorld(t)
		raft := w.rafts["us"]
		raft.mu.Lock()
		raft.speaks = raftfsm.LevelPreempt - 1
		raft.mu.Unlock()
		w.apply("", starling.Strategy{})
		good := w.await(w.deploy('1'), starling.PhaseSucceeded).Artifact
		w.apply("", starling.Strategy{Regions: [][]string{{"eu"}}, Bake: starling.Duration(20 * time.Second)})
		w.await(w.deploy('2'), starling.PhaseRollingOut)
		w.isolated.Store("ap")
		time.Sleep(time.Second)
		w.rollBack()
		time.Sleep(2 * time.Second)
		w.switchesWithin(0, "eu", good)
	})
}
