package raftfsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// What a region that is lost had sealed for its apps is known to the one that takes them over, deletions and new seals too,
// and the lost one takes back what the other has made of it.
func TestSecretsMoveWithTheirApp(t *testing.T) {
	rs := regionsOf(t, "east", "west", "north")
	east, west := rs["east"], rs["west"]
	app := starling.App{Name: "shop", Deploy: starling.DeploySpec{Run: []string{"./shop"}, Secrets: []string{"A"}}}
	east.must(east.cmd(TypeAppApply, AppApply{App: app}))
	set := func(d *driver, name, value string) *starling.Secret {
		return d.must(d.cmd(TypeSecretSet, SecretSet{"shop", name, []byte(value), nil}))[0].Secret
	}
	first := set(east, "A", "a1")
	east.release("shop", "d1", starling.PhaseSucceeded)
	for i := range 2 * maxCopiedValues {
		set(east, "A", fmt.Sprintf("unused %d", i))
		west.follow("east", east.fsm.View())
	}
	gone := set(east, "GONE", "x")
	west.follow("east", east.fsm.View())
	east.must(east.cmd(TypeSecretDelete, SecretDelete{"shop", "GONE"}))
	was := set(east, "B", "b1")
	east.must(east.cmd(TypeReseal, Reseal{App: "shop", Name: "B", Version: was.Version, Was: starling.DigestOf(was.Sealed), Sealed: []byte("b1 anew")}))
	east.must(east.cmd(TypeReseal, Reseal{App: "shop", Name: "B", Version: was.Version, Was: starling.DigestOf(was.Sealed), Sealed: []byte("too late")}))
	west.follow("east", east.fsm.View())

	known := func(d *driver) string {
		var out []string
		for _, s := range d.fsm.View().Secrets("shop") {
			out = append(out, s.Name+"="+string(s.Sealed)+" of "+s.Region)
		}
		return strings.Join(out, ", ")
	}
	const all = "A=unused 19 of east, B=b1 anew of east"
	if got := known(west); got != all || known(east) != all {
		t.Errorf("west knows %s, east %s", got, known(east))
	}
	if _, ok := west.fsm.View().Secret("shop", "GONE", gone.Version); ok {
		t.Error("a deleted value is kept in another region")
	}
	if s, ok := west.fsm.View().Secret("shop", "A", first.Version); !ok || string(s.Sealed) != "a1" {
		t.Error("the value that the release runs with is not kept in another region")
	}
	if n := len(west.fsm.View().AllSecrets()); n > maxCopiedValues+4 {
		t.Errorf("%d values are kept in another region", n)
	}

	set(east, "LATE", "x") // of which west never hears
	moved := west.must(west.cmd(TypeTakeover, Takeover{From: "east", Epoch: west.fsm.View().NextEpoch("east")}))[0].Takeover
	if moved.Stage != starling.TakeoverDone || known(west) != all {
		t.Errorf("%+v, %s", moved, known(west))
	}
	before := west.fsm.View().Secrets("shop")[0].Version
	if newer := set(west, "A", "a3"); newer.Version <= before || newer.Region != "west" {
		t.Errorf("%+v", newer)
	}
	for _, d := range []*driver{east, rs["north"]} {
		d.follow("west", west.fsm.View())
		if got := known(d); got != "A=a3 of west, B=b1 anew of east" {
			t.Errorf("%s knows %s", d.fsm.region, got)
		}
		d.checkState()
	}
	if !slices.ContainsFunc(east.fsm.View().Unseen(), func(u *starling.Unseen) bool {
		return u.Kind == "secret" && strings.Contains(u.Detail, "LATE")
	}) {
		t.Errorf("what west had not seen is not told: %+v", east.fsm.View().Unseen())
	}
}

func TestOnlyValidSecretsOfAnAppsHomeAreCopied(t *testing.T) {
	for name, c := range map[string]struct {
		app    starling.App
		change func(*starling.Secret)
		stored bool
	}{
		"the largest value":  {change: func(s *starling.Secret) { s.Sealed = make([]byte, MaxSealedSecretBytes) }, stored: true},
		"a larger value":     {change: func(s *starling.Secret) { s.Sealed = make([]byte, MaxSealedSecretBytes+1) }},
		"no version":         {change: func(s *starling.Secret) { s.Version = 0 }},
		"an invalid name":    {change: func(s *starling.Secret) { s.Name = "no name" }},
		"an unknown app":     {change: func(s *starling.Secret) { s.App = "api" }},
		"a deleted app":      {app: starling.App{Deleted: true}, change: func(*starling.Secret) {}},
		"another home's app": {app: starling.App{Home: "north"}, change: func(*starling.Secret) {}},
	} {
		d, app := newDriver(t), mirroredApp(c.app)
		d.mirrorNext(app.Home, starling.Mirror{Apps: []*starling.App{app}})
		s := &starling.Secret{App: "web", Name: "KEY", Version: 1, Sealed: []byte("sealed")}
		c.change(s)
		wantEqual(t, name, len(d.mirrorNext("west", starling.Mirror{Secrets: []*starling.Secret{s}}).AllSecrets()) == 1, c.stored)
	}
}
