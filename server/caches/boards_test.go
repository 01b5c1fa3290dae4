package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

func TestMirrorAnswers(t *testing.T) {
	b := oneRegion(t, 0)
	b.app("web", nil)
	term := b.elect()
	b.look(term)
	c := clientOf(b.server, euServer)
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
	b.submit("d1", "web", b.artifact("v1"))
	if m := <-got; control.EmptyMirror(&m.Mirror) {
		t.Error("the change did not come through")
	}
}

func TestLongPollsEndWithTheTerm(t *testing.T) {
	b := oneRegion(t, 0)
	term := b.elect()
	b.look(term)
	w := term.awaitWants(t.Context(), 0, 0)
	done := make(chan error, 2)
	go func() {
		_, err := clientOf(b.server, usCache).Wants(t.Context(), w.Index, rpc.MaxWait)
		done <- err
	}()
	go func() {
		_, err := clientOf(b.server, usWorker).Lease(t.Context(), rpc.LeaseRequest{WaitMS: rpc.MaxWait.Milliseconds()})
		done <- err
	}()
	b.depose()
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
	b := newBench(t, "us", func(c *Config) { c.Settle = 3 * time.Second }, node("us", "c1", starling.RoleCache))
	b.app("web", nil)
	art := b.artifact("v1")
	b.submit("d1", "web", art)
	term := b.elect()
	b.look(term)
	b.place(term, art)
	b.run(term, 2900*time.Millisecond, 100*time.Millisecond, func() bool { return false })
	wantPhase(t, b.deployment("d1"), starling.PhaseReplicating) // "no machines" would have ended it
	if !b.run(term, control.VacantWithin+time.Second, 100*time.Millisecond, func() bool { return b.deployment("d1").Phase.Terminal() }) {
		t.Errorf("not ended: %+v", b.deployment("d1"))
	}
}

func TestRegionsAreCommitted(t *testing.T) {
	b := newBench(t, "us", func(c *Config) { c.Regions = map[string][]string{"eu": {"eu1:7471"}} })
	term := b.elect()
	b.look(term) // the region begins
	b.look(term)
	term.state.Dirs.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: "eu", Servers: []starling.Node{euServer}}}, b.clock.Now())
	b.look(term)
	b.look(term)
	v := b.fsm.View()
	rs := v.Regions()
	if len(rs) != 2 || rs[0].Servers[0] != euServer.Addr || rs[1].Name != "us" || len(rs[1].Servers) != 1 {
		t.Errorf("regions %+v", rs)
	}
	if n := b.raft.written(raftfsm.TypeRegionUpsert); n != 3 {
		t.Errorf("%d writes, want 3", n)
	}
	if got := b.server.Router.ServersOf("eu", nil); len(got) != 2 || got[0] != euServer.Addr {
		t.Errorf("a follower knows %v", got)
	}
}

// A look costs by what is under way, not by what has ended.
func BenchmarkLook(b *testing.B) {
	for _, ended := range []int{0, 8000} {
		b.Run(fmt.Sprintf("ended=%d", ended), func(b *testing.B) {
			bench := oneRegion(b, 0)
			bench.past(ended)
			bench.app("web", nil)
			term := bench.elect()
			for i := range 1000 {
				bench.submit(fmt.Sprintf("d%d", i), "web", starling.Digest{})
			}
			bench.look(term)
			for b.Loop() {
				bench.look(term)
			}
		})
	}
}
