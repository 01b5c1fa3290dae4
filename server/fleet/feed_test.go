package fleet_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/fleet"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestARelayIsToldWhatItDoesNotHave(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		b := servertest.NewBench(t, "us", servertest.WithCells(4), servertest.USCache)
		term := b.Elect()
		b.Look(term)
		b.Fed()
		ticket := b.Enlist(2)[0]
		c := servertest.ClientOf(b.Server, servertest.Node("us", "m0", starling.RoleMachine))
		have := rpc.FeedCursor{Cell: ticket.Cell}
		first, err := c.Feed(t.Context(), have, 10*time.Second)
		for err == nil && first.Signed == nil { // the server has only just begun
			first, err = c.Feed(t.Context(), have, 10*time.Second)
		}
		if err != nil {
			t.Fatal(err)
		}
		feed := servertest.FeedOf(t, first)
		if feed.Region != "us" || feed.Reign == "" || len(feed.Servers) != 1 || len(feed.Caches) != 1 || len(feed.Goals) != 0 || feed.At.IsZero() {
			t.Errorf("%+v", feed)
		}
		if n := first.Cell; n.Name != ticket.Cell || !slices.Equal(n.Roster, rpc.Roster{"m0", "m1"}) || string(n.Key) != ticket.Cell+fmt.Sprintf("/%d", n.KeyEpoch) {
			t.Errorf("news of the cell: %+v", n)
		}
		have.Index, have.Reign, have.Version = feed.Index, feed.Reign, first.Cell.Version
		if again, err := c.Feed(t.Context(), have, 0); err != nil || again.Signed != nil || again.Cell.Roster != nil {
			t.Errorf("nothing is new, and yet %s %+v, %v", again.Signed, again.Cell, err)
		}

		next := func(what string, change func()) rpc.FeedResponse {
			t.Helper()
			got := make(chan rpc.FeedResponse, 1)
			go func() {
				r, err := c.Feed(t.Context(), have, 20*time.Second)
				if err != nil {
					t.Errorf("%s: %v", what, err)
				}
				got <- r
			}()
			change()
			r := <-got
			if r.Signed != nil {
				f := servertest.FeedOf(t, r)
				have.Index, have.Reign = f.Index, f.Reign
			}
			have.Version = max(have.Version, r.Cell.Version)
			return r
		}
		b.App("web", nil)
		art := b.Artifact("v1")
		goal := next("a goal", func() { b.Submit("d1", "web", art); b.Look(term) })
		if f := servertest.FeedOf(t, goal); len(f.Goals) != 1 || f.Goals[0].Deployment != "d1" || f.Index <= feed.Index {
			t.Errorf("a goal: %+v", f)
		}
		another := func() {
			if _, err := b.Register("m2", nil); err != nil {
				t.Error(err)
			}
		}
		if r := next("another member", another); r.Signed != nil || len(r.Cell.Roster) != 3 {
			t.Errorf("another member: %s %+v", r.Signed, r.Cell)
		}
		b.Look(term)
		if r := next("a dead cache", func() { b.Members.Alive(servertest.USCache.Name, false); b.Look(term) }); servertest.FeedOf(t, r).Caches[0].Alive {
			t.Errorf("a dead cache is told to be alive")
		}
		drain := raftfsm.MachineStanding{Name: "m1", Standing: starling.StandingDraining}
		if r := next("draining", func() { b.Must(raftfsm.TypeMachineStanding, drain) }); !slices.Equal(servertest.FeedOf(t, r).Draining, []string{"m1"}) {
			t.Errorf("draining: %+v", servertest.FeedOf(t, r))
		}
		if len(fleet.DrainingInFirstFeed(b.FSM.View(), time.Now())) != 1 {
			t.Error("a server that has just replayed its log publishes goals without the draining machine")
		}
		b.Must(raftfsm.TypeMachineStanding, raftfsm.MachineStanding{Name: "m1", Standing: starling.StandingActive})
		next("not any more", func() {})
		if r := next("another leader", func() { b.Raft.Lead(true) }); servertest.FeedOf(t, r).Reign == feed.Reign {
			t.Errorf("another leader: %+v", servertest.FeedOf(t, r))
		}
		revoke := raftfsm.MachineStanding{Name: "m2", Standing: starling.StandingRevoked}
		if r := next("revoked", func() { b.Must(raftfsm.TypeMachineStanding, revoke) }); r.Signed == nil && r.Cell.Version == 0 {
			t.Errorf("revoked: %+v", r)
		}
		_, err = servertest.ClientOf(b.Server, servertest.Node("us", "m2", starling.RoleMachine)).Feed(t.Context(), have, 0)
		if !errors.Is(err, starling.ErrFenced) {
			t.Errorf("a revoked machine asks for the cell's key: %v", err)
		}
		_, err = c.Feed(t.Context(), rpc.FeedCursor{Cell: "another"}, 0)
		if !errors.Is(err, starling.ErrFenced) {
			t.Errorf("a machine asks for another cell's key: %v", err)
		}
	})
}
