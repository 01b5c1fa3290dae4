package fleet_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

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
