package raftfsm

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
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
				b, err := readBackup(t, snapshot).ApplyFeed(starling.GoalsIn(live.Goals(), "east"), []string{"stolen"}, nil)
				var merged bytes.Buffer
				if err == nil {
					err = b.WriteSnapshot(&merged)
				}
				if err != nil {
					t.Fatal(err)
				}
				v := d.restoreListing(t, merged.Bytes(), New("east").View(), "unknown revocations ", "reverted release same", "kept machine stolen")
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
	snapshot := snapshotOf(t, d.fsm)
	first := d.restoreListing(t, snapshot, New("east").View(), "unknown release a")
	d.restoreListing(t, snapshot, first, "unknown release a")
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

func TestRestoreKeepsAppsTakenOver(t *testing.T) {
	d, west := newDriver(t), newDriver(t)
	west.fsm = New("west")
	west.applyTargets("a", "")
	mirror := Mirror{Batch: west.fsm.View().ChangedSince("west", 0)}
	d.must(d.cmd(TypeMirror, mirror))
	snapshot := snapshotOf(t, d.fsm)
	d.must(d.cmd(TypeTakeover, Takeover{From: "west", Epoch: d.fsm.View().nextEpoch("west", "east")}))
	d.release("a", "a1", starling.PhaseSucceeded)
	v := d.restoreListing(t, snapshot, d.fsm.View(), "kept app a")
	if a, _ := v.App("a"); a.Home != "east" || !v.lost("west") || !runs(goalOf(t, d, "a")) {
		t.Errorf("app %+v, takeover %+v", a, v.takeoverOf("west"))
	}
}

func TestRestoreReadmitsNothingPruned(t *testing.T) {
	testenv.Integration(t)
	d := newDriver(t)
	d.fsm.limits.tokens = 2
	create := func(id string) {
		d.must(d.cmd(TypeTokenCreate, TokenCreate{Token: starling.Token{ID: id, Name: id, Role: starling.ACLViewer, Hash: starling.DigestOf([]byte(id))}}))
	}
	join := func(id string) {
		d.must(d.cmd(TypeJoinTokenCreate, JoinTokenCreate{starling.JoinToken{ID: id, Hash: starling.DigestOf([]byte(id)), MaxUses: 1, ExpiresAt: d.clock.Add(24 * time.Hour)}}))
	}
	create("first")
	older := snapshotOf(t, d.fsm)
	create("leaked")
	join("leaked")
	d.register("stolen", "a", "r1", 10)
	snapshot := snapshotOf(t, d.fsm)
	d.must(d.cmd(TypeTokenRevoke, TokenRevoke{ID: "leaked"}), d.cmd(TypeJoinTokenRevoke, JoinTokenRevoke{ID: "leaked"}),
		d.cmd(TypeMachineStanding, MachineStanding{Name: "stolen", Standing: starling.StandingRevoked}))
	d.must(d.cmd(TypeMachineRemove, MachineRemove{Name: "stolen", Force: true, Remember: d.fsm.View().MustRememberRemoval("stolen", d.clock)}))
	create("next")
	for i := range starling.MaxJoinTokens {
		join(fmt.Sprint("j", i))
	}
	check := func(name string, live View, valid bool) {
		v := d.restoreListing(t, snapshot, live)
		k, _ := v.Token("leaked")
		j, _ := v.JoinToken("leaked")
		if _, listed := v.Machine("stolen"); listed != valid || k.Revoked == valid || j.Revoked == valid {
			t.Errorf("%s: machine listed %t, token revoked %t, join token revoked %t", name, listed, k.Revoked, j.Revoked)
		}
	}
	check("in place", d.fsm.View(), false)
	check("again", d.fsm.View(), false)
	check("new servers", New("east").View(), true)
	check("after an older backup", d.restoreListing(t, older, New("east").View()), true)
}

func TestRestoreOntoNewServersNamesItsRisks(t *testing.T) {
	d := newDriver(t)
	for app, targets := range map[string]string{"narrow": "role == web", "everywhere": ""} {
		d.applyTargets(app, targets)
		d.release(app, app+"-1", starling.PhaseSucceeded)
	}
	d.register("drained", "a", "r1", 10)
	d.register("cordoned", "a", "r1", 10)
	d.must(d.cmd(TypeMachineStanding, MachineStanding{Name: "drained", Standing: starling.StandingDraining}),
		d.cmd(TypeMachineStanding, MachineStanding{Name: "cordoned", Standing: starling.StandingDraining, Cordon: true}))
	snapshot, live := snapshotOf(t, d.fsm), d.fsm.View()
	for _, c := range []struct {
		name     string
		onto     View
		snapshot []byte
		want     []string
	}{
		{"in place", live, snapshot, nil},
		{"with a feed", New("east").View(), withFeed(t, snapshot, live.Goals()), []string{"revocations "}},
		{"without a feed", New("east").View(), snapshot, []string{"apps ", "drain drained", "releases ", "revocations ", "revocations ", "targets narrow"}},
	} {
		_, changes, err := c.onto.Restore(readBackup(t, c.snapshot), d.clock, "op")
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, change := range changes {
			if change.Effect == starling.RestoreUnknown {
				got = append(got, change.Kind+" "+change.Name)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
