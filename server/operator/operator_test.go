package operator_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
)

func peer(name string, alive bool) starling.Node {
	n := servertest.Node("us", name, starling.RoleServer)
	n.Alive = alive
	return n
}

func TestServerMayNotLeaveWithTheQuorum(t *testing.T) {
	voter := func(names ...string) (out []starling.RaftPeer) {
		for _, n := range names {
			out = append(out, starling.RaftPeer{Name: n, Voter: true})
		}
		return out
	}
	for name, tc := range map[string]struct {
		others []starling.RaftPeer
		nodes  []starling.Node
		text   string
	}{
		"the last one":             {nil, nil, "the only voter"},
		"the last one with a vote": {[]starling.RaftPeer{{Name: "s2"}}, []starling.Node{peer("s2", true)}, "the only voter"},
		"one of two others alive":  {voter("s2", "s3"), []starling.Node{peer("s2", true), peer("s3", false)}, "too few"},
		"one that nobody knows":    {voter("s2"), nil, "too few"},
	} {
		t.Run(name, func(t *testing.T) {
			b := servertest.NewBench(t, "us", func(c *server.Config) { c.Stop = func() { t.Error("it stops") } }, tc.nodes...)
			b.Raft.Others = tc.others
			err := b.Server.Operator.LeaveServer(t.Context(), "ann")
			if !errors.Is(err, starling.ErrConflict) || !strings.Contains(err.Error(), tc.text) || len(b.Members.Left) != 0 {
				t.Errorf("%v, left %v", err, b.Members.Left)
			}
		})
	}
	if err := servertest.NewBench(t, "us", nil).Server.Operator.LeaveServer(t.Context(), "ann"); !errors.Is(err, starling.ErrConflict) {
		t.Errorf("without a way to stop: %v", err)
	}
}

// The leader hands over, leaves the gossip, and stops once it is out of Raft.
func TestServerLeaves(t *testing.T) {
	stopped := make(chan struct{})
	b := servertest.NewBench(t, "us", func(c *server.Config) { c.Stop = func() { close(stopped) } }, peer("s2", true), peer("s3", true))
	b.Raft.Others = []starling.RaftPeer{{Name: "s2", Voter: true}, {Name: "s3", Voter: true}}
	done := make(chan error, 1)
	go func() { done <- b.Server.Operator.LeaveServer(context.Background(), "ann") }()
	for b.Raft.IsLeader() {
		time.Sleep(time.Millisecond)
	}
	b.Raft.Follow(false, raftnode.Peer{Name: "s2"})
	for {
		b.Members.Mu.Lock()
		left := len(b.Members.Left)
		b.Members.Mu.Unlock()
		if left == 1 {
			break
		}
		time.Sleep(time.Millisecond)
	}
	select {
	case <-stopped:
		t.Error("it stopped while its vote counts")
	default:
	}
	b.Raft.Mu.Lock()
	b.Raft.Left = true
	b.Raft.Mu.Unlock()
	if err := <-done; err != nil {
		t.Error(err)
	}
	<-stopped
}

// A snapshot that is restored at the leader is what all see, under a higher index; a
// broken one changes nothing.
func TestSaveAndRestore(t *testing.T) {
	b := servertest.NewBench(t, "us", nil)
	b.App("kept", nil)
	var saved bytes.Buffer
	write, err := b.Server.Operator.SaveSnapshot(t.Context())
	if err == nil {
		err = write(&saved)
	}
	if err != nil {
		t.Fatal(err)
	}
	b.App("late", nil)
	before := b.FSM.View().Index()
	if _, err := b.Server.Operator.RestoreSnapshot(t.Context(), "ann", bytes.NewReader(saved.Bytes()[:saved.Len()-1])); !errors.Is(err, starling.ErrCorrupt) {
		t.Errorf("a snapshot without its last byte: %v", err)
	}
	if _, late := b.FSM.View().App("late"); !late || b.FSM.View().Index() != before {
		t.Error("a refused snapshot changed the state")
	}
	info, err := b.Server.Operator.RestoreSnapshot(t.Context(), "ann", &saved)
	if err != nil || info.Region != "us" || info.Index <= before {
		t.Fatalf("%+v, %v", info, err)
	}
	if _, late := b.FSM.View().App("late"); !late || len(info.Changes) != 1 || b.FSM.View().Index() <= before {
		t.Errorf("the state is not what was restored, at index %d", b.FSM.View().Index())
	}
	b.App("new", nil)
	b.Raft.Lead(false)
	if _, err := b.Server.Operator.RestoreSnapshot(t.Context(), "ann", &saved); !errors.Is(err, starling.ErrNotLeader) {
		t.Errorf("at a server that does not lead: %v", err)
	}
}
