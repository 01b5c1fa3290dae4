package raftnode

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/goleak"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/pipenet"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fsm keeps the payloads it has applied.
type fsm struct {
	mu      sync.Mutex
	applied []string
	entries int
	block   chan struct{} // when not nil, Apply waits for it
}

func (f *fsm) Apply(l *raft.Log) any {
	f.mu.Lock()
	block := f.block
	f.mu.Unlock()
	if block != nil {
		<-block
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	var e raftfsm.Entry
	if err := json.Unmarshal(l.Data, &e); err != nil {
		return err
	}
	if e.Version != raftfsm.EntryVersion {
		return fmt.Errorf("version %d", e.Version)
	}
	f.entries++
	var out []raftfsm.Result
	for _, c := range e.Commands {
		f.applied = append(f.applied, string(c.Data))
		out = append(out, raftfsm.Result{Index: l.Index, App: &starling.App{Name: string(c.Data)}})
	}
	return out
}

func (f *fsm) Snapshot() (raft.FSMSnapshot, error) { return snapshot(f.all()), nil }

func (f *fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.applied = nil
	return json.NewDecoder(r).Decode(&f.applied)
}

func (f *fsm) all() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.applied)
}

type snapshot []string

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if err := json.NewEncoder(sink).Encode([]string(s)); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (s snapshot) Release() {}

// gossip is a pool in memory: what every server sees at once.
type gossip struct {
	mu      sync.Mutex
	peers   map[string]Peer
	changed chan struct{}

	network pipenet.Network // between the servers
}

func newGossip() *gossip {
	return &gossip{peers: make(map[string]Peer), changed: make(chan struct{})}
}

func (g *gossip) edit(f func(map[string]Peer)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f(g.peers)
	close(g.changed)
	g.changed = make(chan struct{})
}

func (g *gossip) set(name string, s PeerState) {
	g.edit(func(m map[string]Peer) {
		p := m[name]
		p.State = s
		m[name] = p
	})
}

func (g *gossip) all() []Peer {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Collect(maps.Values(g.peers))
}

func (g *gossip) wait() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.changed
}

type server struct {
	*Node
	name string
	dir  string
	fsm  *fsm
}

// patience bounds each wait of a test.
const patience = 30 * time.Second

var quiet = slog.New(slog.NewTextHandler(io.Discard, nil))

func testTiming() Timing {
	return Timing{
		Heartbeat: 400 * time.Millisecond, Election: 400 * time.Millisecond, LeaderLease: 300 * time.Millisecond,
		Commit: 10 * time.Millisecond, Reconcile: 100 * time.Millisecond,
	}
}

func testConfig(t *testing.T, g *gossip, name, dir string, expect int) Config {
	t.Helper()
	return testConfigAt(t, g, name, dir, expect, "")
}

func testConfigAt(t *testing.T, g *gossip, name, dir string, expect int, addr string) Config {
	t.Helper()
	ln := g.network.Listen(name, addr)
	g.edit(func(m map[string]Peer) {
		m[name] = Peer{Name: name, Addr: ln.Addr().String(), State: PeerAlive, Tags: map[string]string{}}
	})
	return Config{
		Name: name, Region: "r1", DataDir: dir, Layer: ln, FSM: &fsm{},
		Peers: g.all, Changed: g.wait, BootstrapExpect: expect, Timing: testTiming(), Logger: quiet,
		Autopilot: Autopilot{Stabilization: 100 * time.Millisecond, Look: 50 * time.Millisecond},
		SetTag: func(k, v string) error {
			g.edit(func(m map[string]Peer) {
				p := m[name]
				p.Tags = maps.Clone(p.Tags)
				p.Tags[k] = v
				if v == "" {
					delete(p.Tags, k)
				}
				m[name] = p
			})
			return nil
		},
	}
}

func start(t *testing.T, g *gossip, name, dir string, expect int) *server {
	t.Helper()
	conf := testConfig(t, g, name, dir, expect)
	return open(t, conf)
}

// restart starts a server that was closed on a directory, at the address that it had.
func restart(t *testing.T, g *gossip, s *server, dir string) *server {
	t.Helper()
	return open(t, testConfigAt(t, g, s.name, dir, 3, string(s.directory.addr)))
}

func open(t *testing.T, conf Config) *server {
	t.Helper()
	n, err := Open(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	return &server{Node: n, name: conf.Name, dir: conf.DataDir, fsm: conf.FSM.(*fsm)}
}

func cluster(t *testing.T, g *gossip, names ...string) []*server {
	t.Helper()
	var out []*server
	for _, name := range names {
		out = append(out, start(t, g, name, t.TempDir(), len(names)))
	}
	return out
}

// leader waits until all of the servers know the same leader, one of them, which can commit.
func leader(t *testing.T, servers ...*server) *server {
	t.Helper()
	var found *server
	testenv.Until(t, patience, "one leader", func() bool {
		found = nil
		for _, s := range servers {
			p, ok := s.Leader()
			if !ok || (found != nil && found.name != p.Name) {
				return false
			}
			for _, l := range servers {
				if l.name == p.Name && l.IsLeader() {
					found = l
				}
			}
			if found == nil {
				return false
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		return found.Barrier(ctx) == nil
	})
	return found
}

func command(t *testing.T, data any) raftfsm.Command {
	t.Helper()
	c, err := raftfsm.NewCommand(raftfsm.TypeAppApply, time.Unix(0, 0), "test", data)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// propose retries on whoever leads until the command is committed.
func propose(t *testing.T, servers []*server, data any) *server {
	t.Helper()
	var by *server
	testenv.Until(t, patience, "commit", func() bool {
		for _, s := range servers {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			_, err := s.Propose(ctx, command(t, data))
			cancel()
			if err == nil {
				by = s
				return true
			}
		}
		return false
	})
	return by
}

func voters(t *testing.T, s *server) string {
	t.Helper()
	peers, err := s.Peers()
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, p := range peers {
		if p.Voter {
			out = append(out, p.Name)
		}
	}
	return strings.Join(out, " ")
}
