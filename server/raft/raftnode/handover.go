package raftnode

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/starlingdeploy/starling/internal/base/retry"
)

// Pauses after a failed automatic leadership transfer, in election timeouts. Raft rejects all writes during a
// transfer, and one to an unreachable server lasts a whole election timeout.
const (
	minTransferPause = 4
	maxTransferPause = 30
)

type transferBackoff struct {
	failures  int
	notBefore time.Time
}

// handOver transfers leadership to a suitable voter, if there is one. Each failure selects the next voter.
func (n *Node) handOver(ctx context.Context, why string) {
	servers, backoff := n.servers(), &n.transfers
	if len(servers) == 0 || time.Now().Before(backoff.notBefore) {
		return
	}
	first := backoff.failures % len(servers)
	to, ok := heir(slices.Concat(servers[first:], servers[:first]), n.directory.peers(), n.conf.Name)
	if !ok {
		return
	}
	err := n.await(ctx, "transfer leadership", func() raft.Future { return n.raft.LeadershipTransferToServer(to.ID, to.Address) })
	if err != nil {
		n.logger.Warn("cannot transfer leadership yet, although "+why, "to", string(to.ID), "error", err)
		election := n.conf.Timing.Election
		backoff.notBefore = time.Now().Add(retry.Pause(backoff.failures, minTransferPause*election, maxTransferPause*election))
		backoff.failures++
		return
	}
	*backoff = transferBackoff{}
	n.logger.Warn("transferred leadership: "+why, "to", string(to.ID))
}
