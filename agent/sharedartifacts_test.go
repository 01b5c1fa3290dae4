package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// move is a step of a day of a machine whose apps share artifacts.
type move struct {
	What     string
	App      int
	Artifact int
	Peer     int
	Wait     time.Duration // after it
}

var (
	sharingApps  = []string{"a", "b", "c"}
	sharingPeers = []string{"l1", "n1", "z1"}
	sharingMoves = []string{
		"run", "run", "run", "run", "fetch", "nothing", "elsewhere", // goals of an app
		"link", "link", "link", "unlink", // another machine dials, tells what it has, and hangs up
		"chunk", "manifest", "account", // others ask
		"cut", "cache down", "cache up", "restart", "damage",
	}
	sharingWaits = []time.Duration{0, 0, 0, time.Millisecond, 20 * time.Millisecond, 300 * time.Millisecond, 3 * time.Second, 70 * time.Second}
)

func drawMove(t *rapid.T) move {
	return move{
		What: rapid.SampledFrom(sharingMoves).Draw(t, "move"), App: rapid.IntRange(0, len(sharingApps)-1).Draw(t, "app"),
		Artifact: rapid.IntRange(0, 2).Draw(t, "artifact"), Peer: rapid.IntRange(0, len(sharingPeers)-1).Draw(t, "peer"),
		Wait: rapid.SampledFrom(sharingWaits).Draw(t, "wait"),
	}
}

// parcel is an artifact, packed.
type parcel struct {
	digest   starling.Digest
	manifest *starling.Manifest
	payload  []byte
	files    map[string][]byte
}

// packParcel fills store with an artifact, for any number of runs.
func packParcel(t *testing.T, store *blobcache.MemStore, files map[string][]byte) parcel {
	t.Helper()
	dir := t.TempDir()
	for name, b := range files {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	m, err := artifact.Pack(t.Context(), root, func(p artifact.Piece) error { return store.Put(t.Context(), p.Digest, p.Data) })
	if err != nil {
		t.Fatal(err)
	}
	payload, err := m.Encode()
	if err != nil {
		t.Fatal(err)
	}
	d := starling.DigestOf(payload)
	if err := store.PutManifest(t.Context(), d, payload); err != nil {
		t.Fatal(err)
	}
	return parcel{d, m, payload, files}
}

// verifyPlain takes manifests without a signature: certificates are of another time than the test.
func verifyPlain(envelope []byte, want starling.Digest) (*starling.Manifest, []byte, error) {
	if starling.DigestOf(envelope) != want {
		return nil, nil, starling.ErrCorrupt
	}
	m, err := starling.DecodeManifest(envelope)
	return m, envelope, err
}

// Apps that share artifacts come, go and are rolled back while downloads are cut short, other machines dial and ask,
// and the agent starts anew: in the end each runs what it is to run, and nothing has gone wrong on the way.
func TestAppsThatShareArtifacts(t *testing.T) {
	testenv.Integration(t)
	testenv.RapidChecks(t, 5)
	checkSharedArtifacts(t)
}

func TestAppsThatShareArtifactsManySeeds(t *testing.T) {
	testenv.Slow(t)
	checkSharedArtifacts(t)
}

func checkSharedArtifacts(t *testing.T) {
	store := blobcache.NewMemStore(1 << 30)
	common := noise(1, 2<<20)
	parcels := []parcel{
		packParcel(t, store, map[string][]byte{"common": common, "own": noise(2, 1<<20)}),
		packParcel(t, store, map[string][]byte{"common": common, "own": noise(3, 1<<20), "small": []byte("x")}),
		packParcel(t, store, map[string][]byte{"own": noise(4, 300<<10)}),
	}
	rapid.Check(t, func(rt *rapid.T) {
		moves := make([]move, rapid.IntRange(1, 40).Draw(rt, "moves"))
		for i := range moves {
			moves[i] = drawMove(rt)
		}
		var err error
		bubble.Test(t, func(t *testing.T) {
			d := newSharingDay(t, store, parcels, nil)
			err = errors.Join(d.live(moves), d.close())
		})
		if err != nil {
			rt.Fatal(err)
		}
	})
}

// A release that runs has lost a chunk, and its app is told to keep it: the next release of another app gets the cache's bytes all the same.
func TestADamagedReleaseHoldsUpNoOther(t *testing.T) {
	testenv.Integration(t)
	store := blobcache.NewMemStore(1 << 30)
	common := noise(1, 2<<20)
	parcels := []parcel{
		packParcel(t, store, map[string][]byte{"common": common, "own": noise(2, 1<<20)}),
		packParcel(t, store, map[string][]byte{"common": common, "own": noise(3, 1<<20), "small": []byte("x")}),
	}
	moves := []move{
		{What: "run", Peer: 2}, {What: "link", Peer: 2, Wait: 70 * time.Second}, {What: "damage"}, {What: "link", Peer: 2, Wait: time.Second},
		{What: "run", App: 1, Peer: 2, Wait: time.Second}, {What: "damage", App: 1, Wait: 70 * time.Second},
		{What: "elsewhere", Peer: 2, Wait: 3 * time.Second}, {What: "run", Wait: time.Second}, {What: "damage", App: 2, Wait: 70 * time.Second},
		{What: "nothing", App: 1, Peer: 1}, {What: "nothing", Wait: time.Second}, {What: "fetch", App: 1, Peer: 2, Wait: 70 * time.Second},
		{What: "run", App: 2, Artifact: 1, Wait: time.Second},
	}
	bubble.Test(t, func(t *testing.T) {
		d := newSharingDay(t, store, parcels, nil)
		if err := errors.Join(d.live(moves), d.close()); err != nil {
			t.Error(err)
		}
	})
}

// sharingDay is one machine with a cache and other machines, on virtual time.
type sharingDay struct {
	parcels []parcel
	dir     string
	ctx     context.Context
	end     context.CancelFunc
	work    sync.WaitGroup
	wires   wires
	roster  *roster
	leader  *testLeader
	cache   *wiredNode
	self    starling.Node
	node    *wiredNode
	peers   []*wiredNode
	links   []net.Conn // by peer
	goals   []starling.Goal
	damaged map[string]bool // apps whose files were touched
	stop    func() error    // of the agent
	log     faultLog
	edit    func(*Config) // nil: none
}

// faultLog keeps what must never be logged.
type faultLog struct {
	slog.Handler
	mu     sync.Mutex
	faults []string
}

func newSharingDay(t *testing.T, store *blobcache.MemStore, parcels []parcel, edit func(*Config)) *sharingDay {
	d := &sharingDay{parcels: parcels, edit: edit, dir: t.TempDir(), roster: newRoster(), leader: newTestLeader(), links: make([]net.Conn, len(sharingPeers)),
		goals: make([]starling.Goal, len(sharingApps)), damaged: map[string]bool{}}
	d.ctx, d.end = context.WithCancel(context.Background())
	cache := starling.Node{Name: "cache", Addr: "cache", Region: "here", Roles: []starling.Role{starling.RoleCache}, Alive: true}
	d.cache = d.wires.node(cache)
	d.roster.set(cache)
	serve := func(e *wiredNode, from blobcache.Source) {
		server := blobcache.NewServer(blobcache.ServerConfig{Region: "here", Source: from, Logger: testapp.NewLog()})
		d.work.Go(func() { _ = server.Serve(d.ctx, blobcache.Accept(e.accept(testBlob))) }) // ends with ctx
	}
	serve(d.cache, store)
	for i, name := range sharingPeers {
		n := machineNode(name)
		n.Addr = name
		e := d.wires.node(n)
		d.peers = append(d.peers, e)
		d.roster.set(n)
		d.work.Go(func() { d.listen(e) })
		switch i { // the last one never answers
		case 0:
			serve(e, store)
		case 1:
			serve(e, liar{store})
		}
	}
	d.self = machineNode("m1")
	d.self.Addr = "m1"
	d.roster.set(d.self)
	d.start()
	return d
}

// listen takes links that the machine under test dials, and reads on them.
func (d *sharingDay) listen(e *wiredNode) {
	accept := e.accept(testSwarm)
	for {
		conn, _, err := accept(d.ctx)
		if err != nil {
			return
		}
		d.work.Go(func() { d.greet(conn) })
	}
}

func (d *sharingDay) greet(conn net.Conn) {
	defer context.AfterFunc(d.ctx, func() { conn.Close() })()
	d.work.Go(func() { _, _ = conn.Write(appendHello(nil)) })
	var buf []byte
	for {
		var err error
		if _, _, buf, err = readFrame(conn, buf); err != nil {
			conn.Close()
			return
		}
	}
}

func (d *sharingDay) start() {
	d.node = d.wires.node(d.self)
	conf := Config{Node: d.self, DataDir: d.dir, Leader: d.leader, Members: d.roster, Verify: verifyPlain, Logger: slog.New(&d.log),
		DialBlob: d.node.dialBlob, DialSwarm: d.node.dialSwarm, AcceptBlob: d.node.accept(testBlob), AcceptSwarm: d.node.accept(testSwarm)}
	if d.edit != nil {
		d.edit(&conf)
	}
	a, err := New(conf)
	if err != nil {
		panic(err)
	}
	ctx, cancel := context.WithCancel(d.ctx)
	done := make(chan error, 1)
	go func() { done <- a.Run(ctx) }()
	d.stop = func() error { cancel(); return <-done }
}

func (d *sharingDay) close() error {
	err := d.stop()
	d.end()
	for _, e := range append([]*wiredNode{d.cache, d.node}, d.peers...) {
		e.cut(true)
	}
	d.work.Wait()
	return err
}

func (d *sharingDay) live(moves []move) error {
	for i, m := range moves {
		if err := d.make(uint64(i+1), m); err != nil {
			return fmt.Errorf("move %d, %+v: %w", i, m, err)
		}
		time.Sleep(m.Wait)
	}
	d.cache.cut(false)
	time.Sleep(5 * time.Minute)
	return d.judge()
}

func (d *sharingDay) make(seq uint64, m move) error {
	p := d.parcels[m.Artifact]
	switch m.What {
	case "run", "fetch", "nothing", "elsewhere":
		g := goal(seq, p.digest, named(sharingApps[m.App]))
		g.Deploy.Keep = 1 + m.Peer
		g.Previous = d.goals[m.App].Artifact
		switch m.What {
		case "fetch":
			g.Stage = starling.StageFetch
		case "nothing":
			g.Artifact = starling.Digest{}
		case "elsewhere":
			g.Deploy.Targets = "role == db"
		}
		d.goals[m.App] = g
		d.leader.setGoal(g)
	case "link":
		return d.link(m.Peer, p)
	case "unlink":
		if c := d.links[m.Peer]; c != nil {
			c.Close()
		}
	case "chunk", "manifest", "account":
		d.work.Go(func() { d.ask(m, p) })
	case "cut":
		d.node.cut(false)
	case "damage": // found when somebody asks for the chunk
		app := sharingApps[m.App]
		f, err := os.OpenFile(filepath.Join(d.dir, appsDir, app, currentName, "own"), os.O_WRONLY, 0)
		if err != nil {
			return nil // there is none
		}
		d.damaged[app] = true
		_, err = f.WriteAt([]byte("damaged"), 1000)
		return errors.Join(err, f.Close())
	case "cache down":
		d.cache.cut(true)
	case "cache up":
		d.cache.cut(false)
	case "restart":
		if err := d.stop(); err != nil {
			return err
		}
		d.start()
	}
	return nil
}

// link has a peer dial, say hello, and tell that it has all or a part of an artifact, or what there is not.
func (d *sharingDay) link(peer int, p parcel) error {
	ctx, cancel := context.WithTimeout(d.ctx, time.Second)
	defer cancel()
	conn, _, err := d.peers[peer].dialSwarm(ctx, d.self.Name)
	if err != nil {
		return nil // it is starting
	}
	d.links[peer] = conn
	all := swarm.NewBitmap(len(p.manifest.Chunks))
	for i := range p.manifest.Chunks {
		if i%(peer+1) == 0 {
			all.Set(i)
		}
	}
	frames, err := appendAnnounce(appendHello(nil), swarm.Announce{Artifact: p.digest, Hello: true, All: all})
	if err == nil {
		frames, err = appendAnnounce(frames, swarm.Announce{Artifact: p.digest, Chunks: []uint32{0, uint32(len(p.manifest.Chunks)), 1 << 31}})
	}
	if err != nil {
		return err
	}
	d.work.Go(func() { _, _ = conn.Write(frames) }) // it may be refused
	d.work.Go(func() { d.greetBack(conn) })
	return nil
}

func (d *sharingDay) greetBack(conn net.Conn) {
	defer conn.Close()
	defer context.AfterFunc(d.ctx, func() { conn.Close() })()
	var buf []byte
	for {
		var err error
		if _, _, buf, err = readFrame(conn, buf); err != nil {
			return
		}
	}
}

// ask gets something from the machine: whatever it answers, it answers.
func (d *sharingDay) ask(m move, p parcel) {
	client := blobcache.NewClient(d.peers[m.Peer].dialBlob)
	defer client.Close()
	ctx, cancel := context.WithTimeout(d.ctx, 10*time.Second)
	defer cancel()
	switch m.What {
	case "chunk":
		for _, c := range p.manifest.Chunks {
			_, _ = client.Get(ctx, d.self.Name, c.Digest, nil)
		}
	case "manifest":
		_, _ = client.GetManifest(ctx, d.self.Name, p.digest)
	case "account":
		_, _ = client.GetAccount(ctx, d.self.Name, p.digest)
	}
}

// judge compares what the apps run with their goals.
func (d *sharingDay) judge() error {
	var errs []error
	for i, app := range sharingApps {
		g := d.goals[i]
		if g.App == "" {
			continue
		}
		rep := d.leader.report(d.self.Name, app)
		want := starling.MachineHealthy
		switch {
		case g.Deploy.Targets != "": // not here
			if _, err := os.Lstat(filepath.Join(d.dir, appsDir, app, currentName)); err == nil {
				errs = append(errs, fmt.Errorf("%s runs, though it is not for this machine", app))
			}
			continue
		case g.Stage == starling.StageFetch:
			want = starling.MachineStaged
		}
		if rep.State != want || rep.Generation != g.Generation {
			errs = append(errs, fmt.Errorf("%s: want generation %s %s, the last report is %+v", app, g.Generation, want, rep))
			continue
		}
		if want == starling.MachineHealthy && !g.Artifact.IsZero() && !d.damaged[app] {
			errs = append(errs, d.compare(app, g.Artifact))
		}
	}
	if faults := d.log.take(); len(faults) > 0 {
		errs = append(errs, errors.New(strings.Join(faults, "\n")))
	}
	return errors.Join(errs...)
}

func (d *sharingDay) compare(app string, want starling.Digest) error {
	for _, p := range d.parcels {
		if p.digest != want {
			continue
		}
		for name, b := range p.files {
			if got := testapp.ReadFileOr(filepath.Join(d.dir, appsDir, app, currentName, name), ""); got != string(b) {
				return fmt.Errorf("%s: %s holds %d bytes that are not the %d expected", app, name, len(got), len(b))
			}
		}
	}
	return nil
}

// Enabled implements slog.Handler.
func (*faultLog) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelError }

// Handle implements slog.Handler.
func (l *faultLog) Handle(_ context.Context, r slog.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	text := r.Message
	r.Attrs(func(a slog.Attr) bool { text += " " + a.String(); return true })
	l.faults = append(l.faults, text)
	return nil
}

// take returns what was logged since the last call.
func (l *faultLog) take() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := l.faults
	l.faults = nil
	return out
}

// WithAttrs implements slog.Handler.
func (l *faultLog) WithAttrs([]slog.Attr) slog.Handler { return l }

// WithGroup implements slog.Handler.
func (l *faultLog) WithGroup(string) slog.Handler { return l }

func named(app string) func(*starling.Goal) { return func(g *starling.Goal) { g.App = app } }

// A second app gets an artifact that the first has had for long. While its directory is being made, another
// machine links up, for which this one takes part in the artifact's swarm again, with the first app's release.
func TestLinkWhileASecondAppPreparesTheSameArtifact(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, r *region) {
		r.startCache()
		v1 := r.push(map[string][]byte{"version": []byte("v1"), "data": noise(1, 3<<20)})
		var second atomic.Bool
		preparing, linked := make(chan struct{}), make(chan struct{})
		m := r.machine("m1", func(c *Config) {
			c.restAfter = time.Millisecond
			verify := c.Verify
			c.Verify = func(envelope []byte, want starling.Digest) (*starling.Manifest, []byte, error) {
				if second.Load() {
					close(preparing)
					<-linked
				}
				return verify(envelope, want)
			}
		})
		r.leader.setGoal(goal(1, v1))
		m.await(1, starling.MachineHealthy)
		time.Sleep(3 * loopTick) // it rests
		second.Store(true)
		r.leader.setGoal(goal(1, v1, named("other")))
		<-preparing
		far := r.endpoint(identityOf(machineNode("m2")))
		conn, _, err := far.dialSwarm(t.Context(), m.node.Addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := conn.Write(appendHello(nil)); err != nil {
			t.Fatal(err)
		}
		if err := readHello(conn); err != nil { // it stands: the swarm was joined in the same step
			t.Fatal(err)
		}
		close(linked)
		testenv.Until(t, 30*time.Second, "the second app is healthy", func() bool {
			return r.leader.report("m1", "other").State == starling.MachineHealthy
		})
	})
}
