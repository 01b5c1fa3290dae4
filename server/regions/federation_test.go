package regions_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
)

// A batch that one server cannot apply yet must come again once it can.
func TestMirrorWaitsForTheLastServer(t *testing.T) {
	home, other := servertest.OneRegion(t, 0), servertest.NewBench(t, "eu", nil)
	home.Elect()
	term := other.Elect()
	home.App("web", nil)
	client := servertest.ClientOf(home.Server, servertest.Node("eu", "s1", starling.RoleServer))

	other.Raft.Refuse = fmt.Errorf("%w: %w: s2 speaks level 1", starling.ErrConflict, raftnode.ErrServerTooOld)
	if _, err := other.Server.Regions.PullOnce(t.Context(), term, "us", client, 0); !errors.Is(err, raftnode.ErrServerTooOld) {
		t.Fatalf("pulled while a server was too old: %v", err)
	}
	other.Raft.Refuse = nil
	if next, err := other.Server.Regions.PullOnce(t.Context(), term, "us", client, 0); err != nil || next == 0 {
		t.Fatalf("pulled up to %d: %v", next, err)
	}
	if _, ok := other.FSM.View().App("web"); !ok {
		t.Fatal("the app was passed over")
	}
}

func TestMirrorOfARestoredRegionReadmitsNoToken(t *testing.T) {
	us, eu := servertest.NewBench(t, "us", nil), servertest.NewBench(t, "eu", nil)
	leader := eu.Elect()
	mirror := func(from raftfsm.View) {
		t.Helper()
		results, err := eu.Server.Regions.CommitMirror(t.Context(), leader, from.ChangedSince("us", eu.FSM.View().MirrorIndex("us")))
		if err != nil || results[0].Err != nil {
			t.Fatal(results, err)
		}
	}
	for _, id := range []string{"leaked", "valid"} {
		us.Must(raftfsm.TypeTokenCreate, raftfsm.TokenCreate{Token: starling.Token{ID: id, Name: id, Role: starling.ACLDeployer, Hash: starling.DigestOf([]byte(id))}})
	}
	var snapshot bytes.Buffer
	if err := us.FSM.View().WriteSnapshot(&snapshot); err != nil {
		t.Fatal(err)
	}
	us.Must(raftfsm.TypeTokenRevoke, raftfsm.TokenRevoke{ID: "leaked"})
	mirror(us.FSM.View())

	restored, err := raftfsm.New("us").View().Restored(&snapshot, us.Server.Replica.Now(), "ann")
	if err != nil {
		t.Fatal(err)
	}
	mirror(restored)
	for id, revoked := range map[string]bool{"leaked": true, "valid": false} {
		if k, ok := eu.FSM.View().Token(id); !ok || k.Revoked != revoked {
			t.Errorf("token %s in the other region: %+v, want revoked %t", id, k, revoked)
		}
	}
}

func TestSecondSetOfServersForALiveRegionIsToldToStop(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewFarWorld(t)
		time.Sleep(5 * time.Second)
		introduce := func(region string) (err error) {
			n := servertest.Node(region, "restored", starling.RoleServer)
			for i := 0; i < 10 && err == nil; i++ {
				err = rpc.RouteIntroduce.Send(w.Ctx, servertest.ClientOf(w.Server("us"), n), []string{n.Addr})
				time.Sleep(3 * time.Second)
			}
			return err
		}
		testenv.WantError(t, introduce("eu"), starling.ErrConflict, "runs on other servers")
		w.Isolated.Store("ap")
		if err := introduce("ap"); err != nil {
			t.Errorf("a region that has moved is refused: %v", err)
		}
	})
}
