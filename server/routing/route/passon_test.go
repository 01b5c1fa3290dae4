package route_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
)

// A cache's poll that waits at a dead leader is answered by the next one.
func TestPassedOnPollFollowsTheLeader(t *testing.T) {
	w := servertest.NewWire()
	next := servertest.OneRegion(t, 0)
	next.Elect()
	w.Serve(t, next.Raft.Addr, next.Server.RPC())

	self := servertest.Node("us", "s3", starling.RoleServer)
	follower := servertest.NewBench(t, "us", func(c *server.Config) {
		c.Name = self.Name
		c.DialControl = w.Dialer(servertest.Identity(self))
	}, self)
	defer follower.Server.Replica.Transport.CloseIdleConnections()
	follower.Raft.Name = self.Name
	follower.Raft.Follow(false, raftnode.Peer{Name: "s2", Addr: "dead:1"})
	w.Serve(t, "dead:1", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		follower.Raft.Follow(false, raftnode.Peer{Name: "s1", Addr: next.Raft.Addr})
		<-r.Context().Done()
	}))

	if _, err := servertest.ClientOf(follower.Server, servertest.Node("us", "c1", starling.RoleCache)).Wants(t.Context(), 0, time.Millisecond); err != nil {
		t.Error(err)
	}
}
