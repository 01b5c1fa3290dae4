package caches_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestMirrorAnswers(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	b.App("web", nil)
	term := b.Elect()
	b.Look(term)
	c := servertest.ClientOf(b.Server, servertest.EUServer)
	m, err := c.Mirror(t.Context(), 0, 0, nil)
	if err != nil || m.Mirror.Home != "us" || len(m.Mirror.Apps) != 1 || m.Mirror.Index == 0 {
		t.Fatalf("%+v, %v", m, err)
	}
	if len(m.Directory.Servers) != 1 || len(m.Directory.Caches) != 1 || m.Directory.Region != "us" {
		t.Errorf("directory %+v", m.Directory)
	}
	again, err := c.Mirror(t.Context(), m.Mirror.Index, 0, nil)
	if err != nil || !control.EmptyMirror(&again.Mirror) {
		t.Errorf("nothing new: %+v, %v", again.Mirror, err)
	}
	got := make(chan rpc.MirrorBatch, 1)
	go func() {
		m, err := c.Mirror(t.Context(), m.Mirror.Index, 10*time.Second, nil)
		if err != nil {
			t.Error(err)
		}
		got <- m
	}()
	b.Submit("d1", "web", b.Artifact("v1"))
	if m := <-got; control.EmptyMirror(&m.Mirror) {
		t.Error("the change did not come through")
	}
}

func TestLongPollsEndWithTheTerm(t *testing.T) { bubble.Test(t, longPollsEndWithTheTerm) }

func longPollsEndWithTheTerm(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	term := b.Elect()
	b.Look(term)
	w := b.Server.Caches.AwaitWants(t.Context(), term, 0, 0)
	done := make(chan error, 2)
	go func() {
		_, err := servertest.ClientOf(b.Server, servertest.USCache).Wants(t.Context(), w.Index, rpc.MaxWait)
		done <- err
	}()
	go func() {
		_, err := servertest.ClientOf(b.Server, servertest.USWorker).Lease(t.Context(), rpc.LeaseRequest{WaitMS: rpc.MaxWait.Milliseconds()})
		done <- err
	}()
	b.Depose()
	for range 2 {
		select {
		case err := <-done:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(10 * time.Second):
			t.Fatal("a long poll outlives its term")
		}
	}
}

func TestUnsettledMembershipSaysNothing(t *testing.T) {
	b := servertest.NewBench(t, "us", func(c *server.Config) { c.Settle = 3 * time.Second }, servertest.Node("us", "c1", starling.RoleCache))
	b.App("web", nil)
	art := b.Artifact("v1")
	b.Submit("d1", "web", art)
	term := b.Elect()
	b.Look(term)
	b.Place(term, art)
	b.Run(term, 2900*time.Millisecond, 100*time.Millisecond, func() bool { return false })
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseReplicating) // "no machines" would have ended it
	if !b.Run(term, control.VacantWithin+time.Second, 100*time.Millisecond, func() bool { return b.Deployment("d1").Phase.Terminal() }) {
		t.Errorf("not ended: %+v", b.Deployment("d1"))
	}
}

func TestRegionsAreCommitted(t *testing.T) {
	b := servertest.NewBench(t, "us", func(c *server.Config) { c.Regions = map[string][]string{"eu": {"eu1:7471"}} })
	term := b.Elect()
	b.Look(term) // the region begins
	b.Look(term)
	term.State.Dirs.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: "eu", Servers: []starling.Node{servertest.EUServer}}}, b.Clock.Now())
	b.Look(term)
	b.Look(term)
	v := b.FSM.View()
	rs := v.Regions()
	if len(rs) != 2 || rs[0].Servers[0] != servertest.EUServer.Addr || rs[1].Name != "us" || len(rs[1].Servers) != 1 {
		t.Errorf("regions %+v", rs)
	}
	if n := b.Raft.Written(raftfsm.TypeRegionUpsert); n != 3 {
		t.Errorf("%d writes, want 3", n)
	}
	if got := b.Server.Replica.Router.ServersOf("eu", nil); len(got) != 2 || got[0] != servertest.EUServer.Addr {
		t.Errorf("a follower knows %v", got)
	}
}

// A look costs by what is under way, not by what has ended.
func BenchmarkLook(b *testing.B) {
	for _, ended := range []int{0, 8000} {
		b.Run(fmt.Sprintf("ended=%d", ended), func(b *testing.B) {
			bench := servertest.OneRegion(b, 0)
			bench.Past(ended)
			bench.App("web", nil)
			term := bench.Elect()
			for i := range 1000 {
				bench.Submit(fmt.Sprintf("d%d", i), "web", starling.Digest{})
			}
			bench.Look(term)
			for b.Loop() {
				bench.Look(term)
			}
		})
	}
}
