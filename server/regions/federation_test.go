package server

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raftnode"
)

// A batch that one server cannot apply yet must come again once it can.
func TestMirrorWaitsForTheLastServer(t *testing.T) {
	home, other := oneRegion(t, 0), newBench(t, "eu", nil)
	home.elect()
	term := other.elect()
	home.app("web", nil)
	client := clientOf(home.server, node("eu", "s1", starling.RoleServer))

	other.raft.refuse = fmt.Errorf("%w: %w: s2 speaks level 1", starling.ErrConflict, raftnode.ErrServerTooOld)
	if _, err := term.pullOnce(t.Context(), "us", client, 0); !errors.Is(err, raftnode.ErrServerTooOld) {
		t.Fatalf("pulled while a server was too old: %v", err)
	}
	other.raft.refuse = nil
	if next, err := term.pullOnce(t.Context(), "us", client, 0); err != nil || next == 0 {
		t.Fatalf("pulled up to %d: %v", next, err)
	}
	if _, ok := other.fsm.View().App("web"); !ok {
		t.Fatal("the app was passed over")
	}
}

func TestMirrorOfARestoredRegionReadmitsNoToken(t *testing.T) {
	us, eu := newBench(t, "us", nil), newBench(t, "eu", nil)
	leader := eu.elect()
	mirror := func(from raftfsm.View) {
		t.Helper()
		results, err := leader.commitMirror(t.Context(), from.ChangedSince("us", eu.fsm.View().MirrorIndex("us")))
		if err != nil || results[0].Err != nil {
			t.Fatal(results, err)
		}
	}
	for _, id := range []string{"leaked", "valid"} {
		us.must(raftfsm.TypeTokenCreate, raftfsm.TokenCreate{Token: starling.Token{ID: id, Name: id, Role: starling.ACLDeployer, Hash: starling.DigestOf([]byte(id))}})
	}
	var snapshot bytes.Buffer
	if err := us.fsm.View().WriteSnapshot(&snapshot); err != nil {
		t.Fatal(err)
	}
	us.must(raftfsm.TypeTokenRevoke, raftfsm.TokenRevoke{ID: "leaked"})
	mirror(us.fsm.View())

	restored, err := raftfsm.New("us").View().Restored(&snapshot, us.server.cfg.Now(), "ann")
	if err != nil {
		t.Fatal(err)
	}
	mirror(restored)
	for id, revoked := range map[string]bool{"leaked": true, "valid": false} {
		if k, ok := eu.fsm.View().Token(id); !ok || k.Revoked != revoked {
			t.Errorf("token %s in the other region: %+v, want revoked %t", id, k, revoked)
		}
	}
}
