package raftfsm

import (
	"strconv"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestFormerNamesAreBounded(t *testing.T) {
	var (
		change tx
		names  []string
	)
	for i := range 10_000 {
		names = append(names, strconv.Itoa(i))
	}
	change.rememberNames(names...)
	before := View{meta: change.meta}
	change.rememberNames("last")
	if after := (View{meta: change.meta}); after.HadMachine("0") || !after.HadMachine("1") || !after.HadMachine("last") {
		t.Errorf("the newest %d names are not kept", maxFormerNames)
	}
	if !before.HadMachine("0") || before.HadMachine("last") {
		t.Error("an earlier view has changed")
	}
}

func TestRemovedMachinesAreRememberedByName(t *testing.T) {
	d := newDriver(t)
	had := func(v View) (names []string) {
		for _, name := range []string{"removed", "pruned", "revoked", "present"} {
			if v.HadMachine(name) {
				names = append(names, name)
			}
		}
		return names
	}
	for _, name := range []string{"removed", "pruned", "revoked", "present"} {
		d.register(name, "a", "r1", 10)
	}
	d.do(TypeMachineStanding, MachineStanding{Name: "revoked", Standing: starling.StandingRevoked})
	d.do(TypeMachineRemove, MachineRemove{Name: "removed"})
	snapshot := snapshotOf(t, d.fsm)
	d.do(TypeMachinePrune, MachinePrune{Machines: []PrunedMachine{{Name: "pruned"}, {Name: "revoked"}}})
	live := d.fsm.View()
	wantEqual(t, "live", had(live), []string{"removed", "pruned"})
	wantEqual(t, "restored in place", had(d.restoreListing(t, snapshot, live)), []string{"removed", "pruned"})
	wantEqual(t, "restored on new servers", had(d.restoreListing(t, snapshot, New("east").View())), []string{"removed"})
}

// registerWithKey registers a machine whose key is the digest of a word.
func (d *driver) registerWithKey(name, key string) {
	d.t.Helper()
	d.do(TypeMachineRegister, MachineRegister{Name: name, Key: digestOf(key), Max: 10})
}

// acceptsReceipt reports whether an ephemeral machine that the roster lacks may return with an enrolment of that time.
func acceptsReceipt(v View, name string, enrolled time.Time) bool {
	return v.LostEnrolment(&starling.Machine{Name: name, EnrolledAt: enrolled, RemoveAfter: starling.Duration(time.Hour)}, v.Clock())
}

func withReplacements(t *testing.T, d *driver, replaced ...starling.ReplacedMachine) View {
	t.Helper()
	b, err := readBackup(t, snapshotOf(t, d.fsm)).ApplyFeed(nil, nil, nil, replaced...)
	if err != nil {
		t.Fatal(err)
	}
	return b.View
}

func replacedNames(v View) string {
	return joinNames(v.LastReplaced(), func(r starling.ReplacedMachine) string { return r.Name })
}

func TestPruneRemovesMachinesThatStillHaveTheirKey(t *testing.T) {
	d := newDriver(t)
	for _, name := range []string{"a", "b", "c", "rekeyed"} {
		d.registerWithKey(name, name)
	}
	before := d.index
	d.do(TypeMachinePrune, MachinePrune{Machines: []PrunedMachine{{Name: "unknown"}, {Name: "rekeyed", Key: digestOf("old")}, {Name: "a", Key: digestOf("a")}}})
	d.do(TypeMachinePrune, MachinePrune{Machines: []PrunedMachine{{Name: "b", Key: digestOf("b"), Remember: true}, {Name: "c", Key: digestOf("c")}}})
	v, removedAt := d.fsm.View(), d.clock
	wantEqual(t, "events", d.eventsSince(before), []string{"machine.removed a", "machine.removed b and 1 more"})
	for name, want := range map[string]bool{"a": false, "b": false, "c": false, "rekeyed": true} {
		_, known := v.Machine(name)
		wantEqual(t, name+" is known", known, want)
	}
	wantEqual(t, "a receipt from before a remembered removal", acceptsReceipt(v, "b", removedAt), false)
	wantEqual(t, "a receipt from after it", acceptsReceipt(v, "b", removedAt.Add(time.Nanosecond)), true)
	wantEqual(t, "a receipt of another machine", acceptsReceipt(v, "c", removedAt), true)
	wantEqual(t, "replaced machines", replacedNames(v), "")

	for n, refused := range map[int]bool{1000: false, 1001: true} {
		err := d.attempt(TypeMachinePrune, MachinePrune{Machines: make([]PrunedMachine, n)})
		wantEqual(t, strconv.Itoa(n)+" machines are refused", starling.IsInvalid(err), refused)
	}
}

func TestOnlyEphemeralMachinesReturnTheirUseOfAToken(t *testing.T) {
	for name, c := range map[string]struct {
		removeAfter time.Duration
		granted     bool // it enrolled before the token was stored
		uses        int
	}{
		"permanent":                  {uses: 1},
		"ephemeral":                  {removeAfter: time.Hour},
		"ephemeral, but not counted": {removeAfter: time.Hour, granted: true},
	} {
		d := newDriver(t)
		token := starling.JoinToken{ID: "jt", Hash: digestOf("secret"), MaxUses: 5, ExpiresAt: epoch.Add(time.Hour), RemoveAfter: starling.Duration(c.removeAfter)}
		enrol := MachineEnrol{Name: "m", Key: digestOf("key"), Token: "jt", Hash: token.Hash, Max: 10}
		if c.granted {
			enrol.Grant = &token
			d.do(TypeMachineEnrol, enrol)
		}
		d.do(TypeJoinTokenCreate, JoinTokenCreate{Token: token})
		d.do(TypeMachineEnrol, enrol)
		d.do(TypeMachineRemove, MachineRemove{Name: "m"})
		wantEqual(t, name, d.fsm.View().JoinTokens()[0].Uses, c.uses)
	}
}

func TestAnEphemeralMachineIsSupersededByAnotherKey(t *testing.T) {
	d := newDriver(t)
	d.registerWithKey("m", "new")
	d.registerWithKey("revoked", "new")
	d.do(TypeMachineStanding, MachineStanding{Name: "revoked", Standing: starling.StandingRevoked})
	for name, c := range map[string]struct {
		id   starling.Identity
		want bool
	}{
		"another key":         {starling.Identity{Name: "m", EphemeralKey: digestOf("old")}, true},
		"the same key":        {starling.Identity{Name: "m", EphemeralKey: digestOf("new")}, false},
		"a permanent machine": {starling.Identity{Name: "m"}, false},
		"a free name":         {starling.Identity{Name: "free", EphemeralKey: digestOf("old")}, false},
		"a revoked name":      {starling.Identity{Name: "revoked", EphemeralKey: digestOf("old")}, false},
	} {
		wantEqual(t, name, d.fsm.View().Superseded(c.id), c.want)
	}
}

func TestAReplacedKeyIsRefusedUntilItEnrolsAgain(t *testing.T) {
	d := newDriver(t)
	replace := func(name, key string) {
		d.registerWithKey(name, key)
		d.do(TypeMachineRemove, MachineRemove{Name: name, Replaced: true})
	}
	refused := func(name string) (keys []string) {
		for _, key := range []string{"one", "two", "three"} {
			if d.fsm.View().Replaced(name, digestOf(key)) {
				keys = append(keys, key)
			}
		}
		return keys
	}
	replace("a", "one")
	replace("a", "two")
	replace("b", "one")
	wantEqual(t, "without a successor", refused("a"), []string{"one", "two"})
	wantEqual(t, "under another name", refused("b"), []string{"one"})
	d.registerWithKey("a", "one")
	wantEqual(t, "after the first has enrolled again", refused("a"), []string{"two"})
	wantEqual(t, "listed then", replacedNames(d.fsm.View()), "a b")
	replace("a", "one")
	wantEqual(t, "listed once after a second replacement", replacedNames(d.fsm.View()), "a b a")
	wantEqual(t, "and after a restore", replacedNames(d.restoreListing(t, snapshotOf(t, d.fsm), d.fsm.View())), "a b a")
}

func TestWhichRemovalsMustBeRemembered(t *testing.T) {
	d := newDriver(t)
	d.registerWithKey("ordinary", "key")
	d.do(TypeMachineStanding, MachineStanding{Name: "revoked", Standing: starling.StandingRevoked, Unknown: true})
	for name, removeAfter := range map[string]time.Duration{"from-a-receipt": 0, "ephemeral": time.Hour} {
		receipt := &starling.Machine{EnrolledAt: epoch.Add(-time.Hour), RemoveAfter: starling.Duration(removeAfter)}
		d.do(TypeMachineRegister, MachineRegister{Name: name, Lost: receipt, Max: 10})
	}
	for name, want := range map[string]bool{"revoked": true, "from-a-receipt": true, "ephemeral": false, "ordinary": false, "unknown": false} {
		wantEqual(t, name, d.fsm.View().MustRememberRemoval(name, d.clock), want)
	}
}

func TestAFeedRepeatsReplacements(t *testing.T) {
	d := newDriver(t)
	d.registerWithKey("replaced", "old")
	d.registerWithKey("successor", "new")
	d.registerWithKey("twice", "old")
	d.do(TypeMachineRemove, MachineRemove{Name: "twice", Replaced: true})
	var feed []starling.ReplacedMachine
	for _, name := range []string{"replaced", "successor", "twice", "unknown"} {
		feed = append(feed, starling.ReplacedMachine{Name: name, Key: digestOf("old"), At: epoch})
	}
	v := withReplacements(t, d, feed...)
	for _, r := range feed {
		_, known := v.Machine(r.Name)
		wantEqual(t, r.Name+" is known", known, r.Name == "successor")
		wantEqual(t, r.Name+" refuses the old key", v.Replaced(r.Name, r.Key), true)
	}
	wantEqual(t, "a receipt from between two replacements", acceptsReceipt(v, "twice", epoch.Add(time.Millisecond)), false)

	for stored, want := range map[int]int{FirstLevel: MinLevel, Level: Level} {
		d := newDriver(t)
		d.storedLevel = stored
		d.registerWithKey("replaced", "old")
		wantEqual(t, "level", withReplacements(t, d, feed...).Level(), want)
	}
}

func TestOnlyTheLastReplacementsAreKeptAndListed(t *testing.T) {
	var feed []starling.ReplacedMachine
	for i := range 1001 {
		feed = append(feed, starling.ReplacedMachine{Name: strconv.Itoa(i), Key: digestOf("old"), At: epoch})
	}
	v := withReplacements(t, withWeb(t), feed...)
	wantEqual(t, "the oldest is kept", v.Replaced("0", digestOf("old")), false)
	wantEqual(t, "the next is kept", v.Replaced("1", digestOf("old")), true)
	wantEqual(t, "listed", v.LastReplaced(), feed[1001-32:])
}
