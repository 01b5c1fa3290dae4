package replica

import (
	"context"
	"io"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
)

// Raft is this server's part in its region's Raft group; *raftnode.Node is one.
type Raft interface {
	Proposer
	Leading
	Peering
	Restorer
}

// Restorer replaces the region's state.
type Restorer interface {
	Restore(ctx context.Context, index uint64, write func(io.Writer) error) error
}

// Proposer commits commands at the leader.
type Proposer interface {
	Propose(ctx context.Context, cmds ...raftfsm.Command) ([]raftfsm.Result, error)
	Barrier(ctx context.Context) error
}

// Leading reports which server is the leader.
type Leading interface {
	Leader() (raftnode.Peer, bool)
	Term() uint64
	IsLeader() bool
	Leadership() <-chan struct{} // closed at the next change of leader
	Bootstrapped() bool
	PeerStats() raftnode.PeerStats
}

// Peering shows and changes the Raft configuration.
type Peering interface {
	Peers() ([]starling.RaftPeer, error)
	Health() (starling.RaftHealth, error)
	StaleHealth(ctx context.Context) (starling.RaftHealth, error)
	RemovePeer(ctx context.Context, name string) error
	TransferLeadership(ctx context.Context) error
	TransferLeadershipTo(ctx context.Context, name string) error
}

// Members is the region's membership; *membership.Pool is one.
type Members interface {
	Members() []starling.Node // sorted by name, self included, dead ones with Alive false
	Changed() <-chan struct{} // closed at the next change
	Join(addrs []string) (int, error)
	ForceLeave(name string) error
	Leave() error
}
