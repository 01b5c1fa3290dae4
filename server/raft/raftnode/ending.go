package raftnode

import (
	"context"
	"errors"
	"net"
	"slices"

	"github.com/hashicorp/raft"
)

// TagEnding is the reserved tag of a process whose certificate has expired or is about to. Its value is the expiry in
// Unix seconds. Such a server leads only while no other can.
const TagEnding = "ending"

func ending(p Peer) bool { return p.Tags[TagEnding] != "" }

// leaveBeforeEnd transfers leadership if this server's certificate is about to expire, while its peers still accept it.
func (n *Node) leaveBeforeEnd(ctx context.Context) {
	peers := n.directory.peers()
	if n.IsLeader() && slices.ContainsFunc(peers, func(p Peer) bool { return p.Name == n.conf.Name && ending(p) }) {
		n.handOver(ctx, "this server's certificate is about to expire")
	}
}

// AppendEntries implements raft.Transport, and retries at once on a closed stream. Replacing a certificate closes all
// streams in Raft's pool, and spending a heartbeat on each would take most of the leader's lease.
func (t *electoral) AppendEntries(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) (err error) {
	for range poolConnsPerPeer + 1 {
		err = t.namedTransport.AppendEntries(id, to, q, a)
		var closed *net.OpError
		if !errors.As(err, &closed) || closed.Op != "write" || closed.Timeout() {
			break
		}
	}
	return err
}
