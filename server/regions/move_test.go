package regions_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// A move waits for a region that cannot hear of it, brings a history of several pages, and a later takeover of the
// new home takes the app along.
func TestMoveWaitsForEveryRegion(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		const past = raftfsm.MaxImported + 10
		w := servertest.NewWorld(t, map[string]int{"us": 1, "eu": 1, "ap": 1})
		us, eu, ap := w.Led(w.Regions["us"]), w.Led(w.Regions["eu"]), w.Led(w.Regions["ap"])
		w.Eventually("the regions know each other", func() bool {
			return len(us.Replica.View().KnownRegions()) == 3 && len(eu.Replica.View().KnownRegions()) == 3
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
		ap.Stop() // just after it was asked
		for part := range slices.Chunk(cmds, raftfsm.MaxEntryCommands) {
			results, err := us.Replica.Commit(w.Ctx, part...)
			for _, r := range results {
				err = errors.Join(err, r.Err)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		at := func(s *servertest.WorldServer, home string, moving bool) {
			t.Helper()
			w.Eventually("the app is in "+home, func() bool {
				a, ok := s.Replica.App("web")
				return ok && a.Home == home && a.Moving() == moving
			})
		}
		at(eu, "us", true)
		ctx, cancel := context.WithTimeout(w.Ctx, 300*time.Millisecond)
		defer cancel()
		if err := eu.Regions.AcceptMovedApps(ctx, eu.Replica.LeaderTerm()); err == nil || !strings.Contains(err.Error(), "region ap") {
			t.Fatalf("it does not wait for ap: %v", err)
		}
		if _, err := rpc.RouteMovedHooks.Call(w.Ctx, servertest.ClientOf(us.Server, ap.Node), rpc.MoveAsk{App: "web"}); !errors.Is(err, starling.ErrConflict) {
			t.Errorf("a third region asks for its webhooks: %v", err)
		}

		if _, err := eu.Regions.TakeOver(w.Ctx, "ann", "ap", true); err != nil {
			t.Fatal(err)
		}
		at(us, "eu", false)
		if l, ok := eu.Replica.View().Submitted("web", "d0"); !ok || l.Deployment.Home != "eu" || eu.Replica.View().HistoryOf("eu").Ended != past {
			t.Errorf("the new home's history is %+v", eu.Replica.View().HistoryOf("eu"))
		}
		moved, _ := us.Replica.App("web")
		eu.Stop()
		if _, err := us.Regions.TakeOver(w.Ctx, "ann", "eu", true); err != nil {
			t.Fatal(err)
		}
		if a, _ := us.Replica.App("web"); a.Home != "us" || a.Epoch <= moved.Epoch {
			t.Errorf("after epoch %d it is %+v", moved.Epoch, a)
		}
	})
}
