package fleet_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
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

func TestRegistration(t *testing.T) {
	b := servertest.NewBench(t, "us", servertest.WithCells(2))
	b.Look(b.Elect())
	tickets := b.Enlist(3)
	if tickets[0].Cell != tickets[1].Cell || tickets[0].Slot == tickets[1].Slot || tickets[2].Cell == tickets[0].Cell {
		t.Errorf("cells of two: %+v", tickets)
	}
	if len(tickets[1].Seeds) != 1 || tickets[1].Seeds[0] != "m0:7473" || len(tickets[1].Servers) != 1 || len(tickets[1].Key) == 0 || tickets[1].Region != "us" {
		t.Errorf("%+v", tickets[1])
	}
	before := b.Raft.Written(raftfsm.TypeMachineRegister)
	again, err := b.Register("m1", nil)
	if err != nil || again.Cell != tickets[1].Cell || again.Slot != tickets[1].Slot {
		t.Errorf("again: %+v, %v", again, err)
	}
	if n := b.Raft.Written(raftfsm.TypeMachineRegister); n != before {
		t.Errorf("the same registration again wrote %d entries", n-before)
	}
	if _, err := b.Register("m1", func(r *rpc.RegisterRequest) { r.Name = "m0" }); !errors.Is(err, starling.ErrForbidden) {
		t.Errorf("in another's name: %v", err)
	}
	b.Must(raftfsm.TypeMachineStanding, raftfsm.MachineStanding{Name: "m1", Standing: starling.StandingRevoked})
	if _, err := b.Register("m1", nil); !errors.Is(err, starling.ErrForbidden) {
		t.Errorf("revoked: %v", err)
	}
}

func TestACopyOfAMachineIsRefused(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := servertest.NewBench(t, "us", servertest.WithCells(4))
		term := b.Elect()
		b.Look(term)
		tickets := b.Enlist(2)
		alive := func(slots ...int) {
			t.Helper()
			b.CellReport(term, "m0", tickets[0].Cell, slots)
		}
		elsewhere := func(r *rpc.RegisterRequest) { r.Gossip = "10.9.9.9:7473" }
		moving := func(during func()) error {
			t.Helper()
			done := make(chan error, 1)
			go func() {
				_, err := b.Register("m1", elsewhere)
				done <- err
			}()
			for {
				select {
				case err := <-done:
					return err
				case <-time.After(20 * time.Millisecond):
					b.Clock.Advance(time.Second)
					during()
				}
			}
		}
		alive(tickets[0].Slot, tickets[1].Slot)
		err := moving(func() { alive(tickets[0].Slot, tickets[1].Slot) })
		if !errors.Is(err, starling.ErrConflict) || !strings.Contains(err.Error(), "another machine answers as m1 at m1:7473") {
			t.Errorf("a copy: %v", err)
		}
		if err := moving(func() { alive(tickets[0].Slot) }); err != nil {
			t.Errorf("a machine that has moved: %v", err)
		}
		if m, _ := b.FSM.View().Machine("m1"); m.Gossip != "10.9.9.9:7473" || m.Cell != tickets[1].Cell {
			t.Errorf("%+v", m)
		}
	})
}
