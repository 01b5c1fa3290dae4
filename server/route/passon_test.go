package server

import (
	"net/http"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/raftnode"
)

// A cache's poll that waits at a dead leader is answered by the next one.
func TestPassedOnPollFollowsTheLeader(t *testing.T) {
	w := newWire()
	next := oneRegion(t, 0)
	next.elect()
	w.serve(t, next.raft.addr, next.server.RPC())

	self := node("us", "s3", starling.RoleServer)
	follower := newBench(t, "us", func(c *Config) {
		c.Name = self.Name
		c.DialControl = w.dialer(identity(self))
	}, self)
	defer follower.server.transport.CloseIdleConnections()
	follower.raft.name = self.Name
	follower.raft.follow(false, raftnode.Peer{Name: "s2", Addr: "dead:1"})
	w.serve(t, "dead:1", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		follower.raft.follow(false, raftnode.Peer{Name: "s1", Addr: next.raft.addr})
		<-r.Context().Done()
	}))

	if _, err := clientOf(follower.server, node("us", "c1", starling.RoleCache)).Wants(t.Context(), 0, time.Millisecond); err != nil {
		t.Error(err)
	}
}
