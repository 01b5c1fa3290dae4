package raftfsm

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling"
)

func readBackup(t *testing.T, snapshot []byte) Backup {
	t.Helper()
	b, err := ReadBackup(bytes.NewReader(snapshot), "east")
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// restoreListing restores a snapshot over a state, and requires some changes to be listed.
func (d *driver) restoreListing(t *testing.T, snapshot []byte, live View, want ...string) View {
	t.Helper()
	_, changes, err := live.Restore(readBackup(t, snapshot), d.clock, "op")
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range want {
		if !slices.ContainsFunc(changes, func(c starling.RestoreChange) bool { return fmt.Sprintf("%s %s %s", c.Effect, c.Kind, c.Name) == w }) {
			t.Errorf("%q is not among %v", w, changes)
		}
	}
	d.goOn(snapshot, live)
	return d.fsm.View()
}

func (d *driver) applyTargets(app, targets string) {
	d.must(d.cmd(TypeAppApply, AppApply{App: starling.App{Name: app, Deploy: starling.DeploySpec{Targets: targets, Strategy: starling.Strategy{AutoRevert: true}}}}))
}

func TestRestoreStopsNoApp(t *testing.T) {
	for _, how := range []string{"in place", "with a feed"} {
		t.Run(how, func(t *testing.T) {
			d := newDriver(t)
			for _, app := range []string{"same", "wider", "undeployed", "first"} {
				d.applyTargets(app, "role == web")
			}
			d.release("same", "s1", starling.PhaseSucceeded)
			d.release("wider", "w1", starling.PhaseSucceeded)
			d.release("first", "f1", starling.PhaseRollingOut)
			snapshot := snapshotOf(t, d.fsm)
			for _, app := range []string{"wider", "late", "rolling"} {
				d.applyTargets(app, "role != db")
			}
			d.release("same", "s2", starling.PhaseSucceeded)
			d.release("wider", "w2", starling.PhaseSucceeded)
			d.release("undeployed", "u1", starling.PhaseSucceeded)
			d.release("late", "l1", starling.PhaseSucceeded)
			d.release("rolling", "r1", starling.PhaseRollingOut)
			live := d.fsm.View()

			if how == "in place" {
				d.restoreListing(t, snapshot, live, "kept app late", "kept app wider", "reverted release same", "lost deployment s2")
			} else {
				b, err := readBackup(t, snapshot).WithFeed(starling.GoalsIn(live.Goals(), "east"), []string{"stolen"}, nil)
				var merged bytes.Buffer
				if err == nil {
					err = b.WriteSnapshot(&merged)
				}
				if err != nil {
					t.Fatal(err)
				}
				v := d.restoreListing(t, merged.Bytes(), New("east").View(), "unknown revocations ")
				if len(v.MachinesIn(starling.StandingRevoked)) != 1 {
					t.Error("the feed's revocation is lost")
				}
			}
			for app, want := range map[string]string{"same": "s1", "wider": "w2", "undeployed": "u1", "first": "f1", "late": "l1", "rolling": "r1"} {
				before, _ := live.Goal(app)
				if g := goalOf(t, d, app); g.Artifact != starling.DigestOf([]byte(want)) || g.Deploy.Targets != before.Deploy.Targets || !g.Supersedes(before) {
					t.Errorf("%s does not run %s: %+v", app, want, g)
				}
				d.must(d.cmd(TypeSubmit, Submit{ID: "stop-" + app, App: app, Order: starling.OrderStop}), d.cmd(TypeStart, Start{ID: "stop-" + app}))
				if !goalOf(t, d, app).Stopped() {
					t.Errorf("%s cannot be stopped", app)
				}
			}
		})
	}
}

func TestRestoreOntoNewServersSuspendsEmptyGoals(t *testing.T) {
	d := newDriver(t)
	d.applyTargets("a", "")
	d.release("a", "a1", starling.PhaseQueued)
	d.must(d.cmd(TypeStart, Start{ID: "a1"}))
	d.restoreListing(t, snapshotOf(t, d.fsm), New("east").View(), "unknown release a")
	if g := goalOf(t, d, "a"); g.Stage.AtLeast(starling.StageActivate) {
		t.Errorf("machines would stop the app: %+v", g)
	}
}

func TestRestoreKeepsMachinesAndRevocations(t *testing.T) {
	d := newDriver(t)
	token := func(id string, role starling.ACLRole) {
		d.must(d.cmd(TypeTokenCreate, TokenCreate{Token: starling.Token{ID: id, Name: id, Role: role, Hash: starling.DigestOf([]byte(id))}}))
	}
	token("leaked", starling.ACLOperator)
	d.must(d.cmd(TypeJoinTokenCreate, JoinTokenCreate{starling.JoinToken{ID: "join", Hash: starling.DigestOf(nil), MaxUses: 1, ExpiresAt: d.clock.Add(24 * time.Hour)}}))
	d.register("stolen", "a", "r1", 10)
	d.register("removed", "a", "r1", 10)
	snapshot := snapshotOf(t, d.fsm)
	token("successor", starling.ACLOperator)
	token("viewer", starling.ACLViewer)
	newer := d.register("newer", "a", "r2", 10).Machine
	d.must(d.cmd(TypeTokenRevoke, TokenRevoke{ID: "leaked"}), d.cmd(TypeJoinTokenRevoke, JoinTokenRevoke{ID: "join"}),
		d.cmd(TypeMachineStanding, MachineStanding{Name: "stolen", Standing: starling.StandingRevoked}),
		d.cmd(TypeMachineRemove, MachineRemove{Name: "removed"}), d.cmd(TypeSignOut, starling.SessionChoice{Person: "ann"}))

	v := d.restoreListing(t, snapshot, d.fsm.View(), "kept machine stolen", "reverted machine removed", "kept token successor", "lost token viewer")
	if m, ok := v.Machine("newer"); !ok || m.Cell != newer.Cell || m.Slot != newer.Slot || v.CountMachines() != 3 {
		t.Errorf("the newer machine is %+v, of %d", m, v.CountMachines())
	}
	stolen, _ := v.Machine("stolen")
	leaked, _ := v.Token("leaked")
	join, _ := v.JoinToken("join")
	if stolen.Standing != starling.StandingRevoked || !leaked.Revoked || !join.Revoked || !v.SignedOut(&starling.Token{Person: &starling.Person{Name: "ann"}}) {
		t.Errorf("something is readmitted: %+v, %+v, %+v, or the session", stolen, leaked, join)
	}
	if c := d.register("removed", "a", "r1", 10).Cell; c.Machines != 2 {
		t.Errorf("the cell is %+v", c)
	}
}
