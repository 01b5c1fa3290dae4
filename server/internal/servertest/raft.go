package servertest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
)

// soloRaft applies proposals to a state machine at once, as a Raft of one server
// without a disk would. Its lead can be given and taken.
type soloRaft struct {
	Name, Addr string
	fsm        *raftfsm.FSM

	Mu      sync.Mutex
	Index   uint64
	leads   bool
	term    uint64
	leader  raftnode.Peer
	changed chan struct{}
	Removed []string
	Others  []starling.RaftPeer // in the configuration, beside itself
	Left    bool                // it is not in the configuration itself
	Speaks  int                 // the level of the oldest of its servers; 0: the present one
	Refuse  error               // what the next proposals are refused with, before they are committed; nil: they are not
	Writes  map[raftfsm.Type]int
}

func newSoloRaft(name, addr string, fsm *raftfsm.FSM) *soloRaft {
	r := &soloRaft{Name: name, Addr: addr, fsm: fsm, changed: make(chan struct{}), Writes: map[raftfsm.Type]int{}}
	r.Lead(true)
	return r
}

func (r *soloRaft) Lead(leads bool) { r.Follow(leads, raftnode.Peer{Name: r.Name, Addr: r.Addr}) }

// Follow makes this server the leader or the follower of leader.
func (r *soloRaft) Follow(leads bool, leader raftnode.Peer) {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	r.leads, r.leader = leads, leader
	r.term++
	close(r.changed)
	r.changed = make(chan struct{})
}

func (r *soloRaft) Propose(_ context.Context, cmds ...raftfsm.Command) ([]raftfsm.Result, error) {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	if !r.leads {
		return nil, starling.ErrNotLeader
	}
	if r.Refuse != nil {
		return slices.Repeat([]raftfsm.Result{{Err: r.Refuse}}, len(cmds)), nil
	}
	if out, ok := r.tooNew(cmds); ok {
		return out, nil
	}
	b, err := raftfsm.Encode(cmds)
	if err != nil {
		return nil, err
	}
	r.Index++
	for _, c := range cmds {
		r.Writes[c.Type]++
	}
	return r.fsm.Apply(&raft.Log{Index: r.Index, Data: b}).([]raftfsm.Result), nil
}

// tooNew refuses commands that one of the servers cannot follow, all of them if it does one.
func (r *soloRaft) tooNew(cmds []raftfsm.Command) (out []raftfsm.Result, refused bool) {
	for _, c := range cmds {
		if r.Speaks > 0 && c.Needs() > r.Speaks {
			err := fmt.Errorf("%w: %w", starling.ErrConflict, raftnode.ErrServerTooOld)
			return slices.Repeat([]raftfsm.Result{{Err: err}}, len(cmds)), true
		}
	}
	return nil, false
}

func (r *soloRaft) Term() uint64 {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	return r.term
}

func (r *soloRaft) Barrier(context.Context) error { return nil }

func (r *soloRaft) IsLeader() bool {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	return r.leads
}

func (r *soloRaft) Leader() (raftnode.Peer, bool) {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	return r.leader, r.leader.Name != "" && (r.leads || r.leader.Name != r.Name)
}

func (r *soloRaft) Leadership() <-chan struct{} {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	return r.changed
}

func (r *soloRaft) Bootstrapped() bool { return true }

func (r *soloRaft) Peers() ([]starling.RaftPeer, error) {
	leads := r.IsLeader()
	r.Mu.Lock()
	defer r.Mu.Unlock()
	out := slices.Clone(r.Others)
	if !r.Left {
		out = append(out, starling.RaftPeer{Name: r.Name, Addr: r.Addr, Voter: true, Leader: leads, Level: cmp.Or(r.Speaks, raftfsm.Level)})
	}
	return out, nil
}

func (r *soloRaft) Health() (starling.RaftHealth, error) {
	if !r.IsLeader() {
		return starling.RaftHealth{}, starling.ErrNotLeader
	}
	return starling.RaftHealth{Healthy: true, FailureTolerance: 1}, nil
}

func (r *soloRaft) PeerStats() raftnode.PeerStats {
	return raftnode.PeerStats{LastTerm: 1, LastIndex: 7}
}

func (r *soloRaft) Restore(_ context.Context, index uint64, write func(io.Writer) error) error {
	var b bytes.Buffer
	if err := write(&b); err != nil {
		return err
	}
	r.Mu.Lock()
	defer r.Mu.Unlock()
	r.Index = index + 1
	return r.fsm.Restore(io.NopCloser(&b))
}

func (r *soloRaft) RemovePeer(_ context.Context, name string) error {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	r.Removed = append(r.Removed, name)
	return nil
}

func (r *soloRaft) StaleHealth(context.Context) (starling.RaftHealth, error) { return r.Health() }

func (r *soloRaft) TransferLeadershipTo(context.Context, string) error { return starling.ErrNotFound }

func (r *soloRaft) TransferLeadership(context.Context) error { r.Lead(false); return nil }

func (r *soloRaft) Written(t raftfsm.Type) int {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	return r.Writes[t]
}
