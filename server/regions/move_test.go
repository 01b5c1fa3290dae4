package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/bubble"
	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// A move waits for a region that cannot hear of it, brings a history of several pages, and a later takeover of the
// new home takes the app along.
func TestMoveWaitsForEveryRegion(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		const past = raftfsm.MaxImported + 10
		w := newWorld(t, map[string]int{"us": 1, "eu": 1, "ap": 1})
		us, eu, ap := w.led(w.regions["us"]), w.led(w.regions["eu"]), w.led(w.regions["ap"])
		w.eventually("the regions know each other", func() bool {
			return len(us.cfg.FSM.View().KnownRegions()) == 3 && len(eu.cfg.FSM.View().KnownRegions()) == 3
		})
		var cmds []raftfsm.Command
		add := func(typ raftfsm.Type, payload any) {
			c, err := raftfsm.NewCommand(typ, time.Now(), "ann", payload)
			if err != nil {
				t.Fatal(err)
			}
			cmds = append(cmds, c)
		}
		add(raftfsm.TypeAppApply, raftfsm.AppApply{App: starling.App{Name: "web", Source: starling.SourceSpec{Git: "g"}, Build: &starling.BuildSpec{Command: []string{"make"}}}})
		for i := range past {
			id := fmt.Sprint("d", i)
			add(raftfsm.TypeSubmit, raftfsm.Submit{ID: id, App: "web", SHA: strings.Repeat("a", 40), IdempotencyKey: id})
			add(raftfsm.TypeFinish, raftfsm.Finish{ID: id, Phase: starling.PhaseCancelled})
		}
		add(raftfsm.TypeAppLeave, raftfsm.AppLeave{App: "web", To: "eu"})
		ap.stop() // just after it was asked
		for part := range slices.Chunk(cmds, raftfsm.MaxEntryCommands) {
			results, err := us.commit(w.ctx, part...)
			for _, r := range results {
				err = errors.Join(err, r.Err)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		at := func(s *worldServer, home string, moving bool) {
			t.Helper()
			w.eventually("the app is in "+home, func() bool {
				a, ok := s.App("web")
				return ok && a.Home == home && a.Moving() == moving
			})
		}
		at(eu, "us", true)
		ctx, cancel := context.WithTimeout(w.ctx, 300*time.Millisecond)
		defer cancel()
		if err := eu.leaderTerm().welcome(ctx); err == nil || !strings.Contains(err.Error(), "region ap") {
			t.Fatalf("it does not wait for ap: %v", err)
		}
		if _, err := rpc.RouteMovedHooks.Call(w.ctx, clientOf(us.Server, ap.node), rpc.MoveAsk{App: "web"}); !errors.Is(err, starling.ErrConflict) {
			t.Errorf("a third region asks for its webhooks: %v", err)
		}

		if _, err := eu.TakeOver(w.ctx, "ann", "ap", true); err != nil {
			t.Fatal(err)
		}
		at(us, "eu", false)
		if l, ok := eu.cfg.FSM.View().Submitted("web", "d0"); !ok || l.Deployment.Home != "eu" || eu.cfg.FSM.View().HistoryOf("eu").Ended != past {
			t.Errorf("the new home's history is %+v", eu.cfg.FSM.View().HistoryOf("eu"))
		}
		moved, _ := us.App("web")
		eu.stop()
		if _, err := us.TakeOver(w.ctx, "ann", "eu", true); err != nil {
			t.Fatal(err)
		}
		if a, _ := us.App("web"); a.Home != "us" || a.Epoch <= moved.Epoch {
			t.Errorf("after epoch %d it is %+v", moved.Epoch, a)
		}
	})
}
