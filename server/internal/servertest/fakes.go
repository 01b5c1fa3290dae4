package servertest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/testenv/pipenet"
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

// memberList is a membership that tests set.
type memberList struct {
	Mu      sync.Mutex
	nodes   []starling.Node
	changed chan struct{}
	joined  []string
	Left    []string
}

func newMemberList(nodes ...starling.Node) *memberList {
	m := &memberList{changed: make(chan struct{})}
	m.Set(nodes...)
	return m
}

func (m *memberList) Set(nodes ...starling.Node) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.nodes = slices.Clone(nodes)
	slices.SortFunc(m.nodes, func(a, b starling.Node) int { return bytes.Compare([]byte(a.Name), []byte(b.Name)) })
	close(m.changed)
	m.changed = make(chan struct{})
}

func (m *memberList) Alive(name string, alive bool) {
	nodes := m.Members()
	for i := range nodes {
		if nodes[i].Name == name {
			nodes[i].Alive = alive
		}
	}
	m.Set(nodes...)
}

func (m *memberList) Members() []starling.Node {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return slices.Clone(m.nodes)
}

func (m *memberList) Changed() <-chan struct{} {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return m.changed
}

func (m *memberList) Join(addrs []string) (int, error) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.joined = append(m.joined, addrs...)
	return len(addrs), nil
}

func (m *memberList) ForceLeave(name string) error {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.Left = append(m.Left, name)
	return nil
}

func (m *memberList) Leave() error {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.Left = append(m.Left, "self")
	return nil
}

func Node(region, name string, roles ...starling.Role) starling.Node {
	return starling.Node{
		Name: name, Region: region, Roles: roles, Alive: true,
		Addr: name + "." + region + ":7471", Tags: map[string]string{"role": "web"},
	}
}

func MachineNodes(region string, n int) []starling.Node {
	var out []starling.Node
	for i := range n {
		out = append(out, Node(region, fmt.Sprintf("m%d", i), starling.RoleMachine))
	}
	return out
}

// memBlobs is a region's caches in a map.
type memBlobs struct {
	Mu        sync.Mutex
	Chunks    map[starling.Digest][]byte
	Manifests map[starling.Digest][]byte
	Away      error // what Manifest answers, if not nil
}

func newMemBlobs() *memBlobs {
	return &memBlobs{Chunks: map[starling.Digest][]byte{}, Manifests: map[starling.Digest][]byte{}}
}

func (b *memBlobs) Missing(_ context.Context, ds []starling.Digest) ([]starling.Digest, error) {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	var out []starling.Digest
	for _, d := range ds {
		if _, ok := b.Chunks[d]; !ok {
			out = append(out, d)
		}
	}
	return out, nil
}

func (b *memBlobs) Lacking(ctx context.Context, ds []starling.Digest) ([]starling.Digest, error) {
	return b.Missing(ctx, ds)
}

func (b *memBlobs) PutEncoded(context.Context, starling.Chunk, blobcache.Patch) error {
	return starling.Invalidf("chunk", "this store accepts only plain chunks")
}

func (b *memBlobs) Put(_ context.Context, d starling.Digest, data []byte) error {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	b.Chunks[d] = bytes.Clone(data)
	return nil
}

func (b *memBlobs) Get(_ context.Context, d starling.Digest) ([]byte, error) {
	return lookUp(b, b.Chunks, d)
}

func (b *memBlobs) PutManifest(_ context.Context, d starling.Digest, envelope []byte) error {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	b.Manifests[d] = bytes.Clone(envelope)
	return nil
}

func (b *memBlobs) Manifest(_ context.Context, d starling.Digest) ([]byte, error) {
	b.Mu.Lock()
	away := b.Away
	b.Mu.Unlock()
	if away != nil {
		return nil, away
	}
	return lookUp(b, b.Manifests, d)
}

// Built stores the manifest of an artifact as a worker does.
func (b *memBlobs) Built(payload string) starling.Digest {
	env, err := envelope([]byte(payload))
	if err != nil {
		panic(err)
	}
	d := starling.DigestOf([]byte(payload))
	_ = b.PutManifest(context.Background(), d, env) // never fails
	return d
}

func lookUp(b *memBlobs, from map[starling.Digest][]byte, d starling.Digest) ([]byte, error) {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	data, ok := from[d]
	if !ok {
		return nil, fmt.Errorf("%s: %w", d, starling.ErrNotFound)
	}
	return data, nil
}

// envelope wraps a payload as a DSSE envelope without signatures.
func envelope(payload []byte) ([]byte, error) {
	return json.Marshal(map[string]any{"payload": payload, "payloadType": "test", "signatures": []string{}})
}

// Wire is a network of control endpoints in memory. Who dials is what the server sees.
type Wire struct {
	mu        sync.Mutex
	network   pipenet.Network
	endpoints map[string]*endpoint
}

type endpoint struct {
	*pipenet.Listener
	down bool
	mute atomic.Bool
	srv  *http.Server
}

type identified struct {
	net.Conn
	id starling.Identity
	at *endpoint
}

// Write implements net.Conn. What a mute server says is lost.
func (c *identified) Write(b []byte) (int, error) {
	if c.at.mute.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func NewWire() *Wire { return &Wire{endpoints: map[string]*endpoint{}} }

// Serve answers at addr until the test ends.
func (w *Wire) Serve(t testing.TB, addr string, h http.Handler) {
	e := &endpoint{Listener: w.network.Listen("", addr)}
	w.mu.Lock()
	w.endpoints[addr] = e
	w.mu.Unlock()
	srv := &http.Server{Handler: h, ConnContext: func(ctx context.Context, c net.Conn) context.Context {
		return starling.WithIdentity(ctx, c.(*identified).id)
	}}
	e.srv = srv
	done := make(chan struct{})
	go func() { defer close(done); _ = srv.Serve(e) }()
	t.Cleanup(func() {
		_ = srv.Close()
		<-done
	})
}

// Cut makes an endpoint unreachable for good, open connections included.
func (w *Wire) Cut(addr string) {
	w.mu.Lock()
	e := w.endpoints[addr]
	e.down = true
	w.mu.Unlock()
	_ = e.srv.Close()
}

// Hang makes an endpoint accept whatever comes and never answer.
func (w *Wire) Hang(addr string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.endpoints[addr].mute.Store(true)
}

// Dialer returns DialControl for a node.
func (w *Wire) Dialer(id starling.Identity) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		w.mu.Lock()
		e := w.endpoints[addr]
		down := e == nil || e.down
		w.mu.Unlock()
		if down {
			return nil, fmt.Errorf("dial %s: refused", addr)
		}
		near, far := net.Pipe()
		if e.Connect(ctx, &identified{far, id, e}) != nil {
			return nil, fmt.Errorf("dial %s: closed", addr)
		}
		return near, nil
	}
}

func Identity(n starling.Node) starling.Identity {
	return starling.Identity{Cluster: "test", Region: n.Region, Name: n.Name, Roles: n.Roles}
}
