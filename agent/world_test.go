package agent

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/pipenet"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

// testLeader gives goals and keeps reports.
type testLeader struct {
	mu       sync.Mutex
	down     bool
	index    uint64
	draining []string
	cordoned []string
	goals    map[string]*starling.Goal
	changed  chan struct{}
	latest   map[[2]string]starling.MachineReport // by node and app
	history  []starling.MachineReport
	reported chan struct{} // closed at the next report
}

func newTestLeader() *testLeader {
	return &testLeader{index: 1, goals: map[string]*starling.Goal{}, changed: make(chan struct{}), reported: make(chan struct{}), latest: map[[2]string]starling.MachineReport{}}
}

func (l *testLeader) Goals(ctx context.Context, index uint64, wait time.Duration) (rpc.Goals, error) {
	t := time.NewTimer(wait)
	defer t.Stop()
	for {
		l.mu.Lock()
		out := rpc.Goals{Index: l.index, Draining: l.draining, Cordoned: l.cordoned}
		for _, g := range l.goals {
			c := *g
			out.Goals = append(out.Goals, &c)
		}
		slices.SortFunc(out.Goals, func(a, b *starling.Goal) int { return strings.Compare(a.App, b.App) })
		down, changed := l.down, l.changed
		l.mu.Unlock()
		if down {
			return rpc.Goals{}, starling.ErrUnavailable
		}
		if out.Index > index {
			return out, nil
		}
		select {
		case <-changed:
		case <-t.C:
			return out, nil
		case <-ctx.Done():
			return rpc.Goals{}, ctx.Err()
		}
	}
}

func (l *testLeader) ReportMachine(_ context.Context, reports []starling.MachineReport) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.down {
		return starling.ErrUnavailable
	}
	for _, r := range reports {
		l.latest[[2]string{r.Node, r.App}] = r
		l.history = append(l.history, r)
	}
	close(l.reported)
	l.reported = make(chan struct{})
	return nil
}

func (l *testLeader) setGoal(g starling.Goal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.goals[g.App] = &g
	l.bump()
}

// drain names the machines that are to run nothing.
func (l *testLeader) drain(names ...string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.draining = names
	l.bump()
}

// forget loses what was reported.
func (l *testLeader) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.latest)
}

func (l *testLeader) setDown(down bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.down = down
	l.bump()
}

func (l *testLeader) bump() {
	l.index++
	close(l.changed)
	l.changed = make(chan struct{})
}

func (l *testLeader) report(node, app string) starling.MachineReport {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.latest[[2]string{node, app}]
}

// states lists the states that a node reported for a generation, in order.
func (l *testLeader) states(node, app string, seq uint64) (out []starling.MachineState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.history {
		if r.Node == node && r.App == app && r.Generation.Sequence == seq && (len(out) == 0 || out[len(out)-1] != r.State) {
			out = append(out, r.State)
		}
	}
	return out
}

// region is a cache, a leader and machines in this process.
type region struct {
	packing artifact.Packing

	t      testing.TB
	dir    string
	creds  *pki.Credentials
	roster *roster
	leader *testLeader
	store  *blobcache.MemStore
	cache  *blobcache.Server
	logs   slog.Handler
	pipes  *pipenet.Network // nil: loopback TCP
}

func newRegion(t testing.TB) *region {
	t.Helper()
	testenv.Integration(t)
	r := &region{t: t, dir: t.TempDir(), roster: newRoster(), leader: newTestLeader(), store: blobcache.NewMemStore(1 << 40)}
	r.logs = slog.DiscardHandler
	if testing.Verbose() {
		r.logs = slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelInfo})
	}
	ca, err := pki.NewCA("test", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	cert, key, err := ca.Issue(pki.Request{Name: "worker", Region: "here", Roles: []starling.Role{starling.RoleWorker}, TTL: time.Hour}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for name, b := range map[string][]byte{"ca.pem": ca.CertPEM(), "cert.pem": cert, "key.pem": key} {
		if err := os.WriteFile(filepath.Join(r.dir, name), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if r.creds, err = pki.Load(ca.CertPEM(), cert, key); err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *region) verify(envelope []byte, want starling.Digest) (*starling.Manifest, []byte, error) {
	return artifact.Verify(envelope, want, r.creds)
}

// serveBlobs runs a blob server of a node until the test ends, and makes the node a member.
func (r *region) serveBlobs(n starling.Node, src blobcache.Source) (*blobcache.Server, starling.Node) {
	r.t.Helper()
	e := r.endpoint(identityOf(n))
	n.Addr = e.addr()
	server := blobcache.NewServer(blobcache.ServerConfig{Region: "here", Source: src, Logger: slog.New(slog.DiscardHandler)})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- server.Serve(ctx, blobcache.Accept(e.accept(testBlob))) }()
	r.t.Cleanup(func() {
		cancel()
		e.close()
		if err := <-done; err != nil && !errors.Is(err, net.ErrClosed) {
			r.t.Error("blob server:", err)
		}
	})
	r.roster.set(n)
	return server, n
}

func (r *region) startCache() starling.Node {
	r.t.Helper()
	n := starling.Node{Name: "cache-1", Region: "here", Zone: "a", Roles: []starling.Role{starling.RoleCache}, Alive: true}
	r.cache, n = r.serveBlobs(n, r.store)
	return n
}

// push packs files into the cache and returns the artifact.
func (r *region) push(files map[string][]byte) starling.Digest {
	r.t.Helper()
	if files["image.config.json"] != nil {
		return r.publish(r.packImage(files))
	}
	return r.publish(r.pack(files))
}

// pack puts the chunks of files into the cache.
func (r *region) pack(files map[string][]byte) *starling.Manifest {
	r.t.Helper()
	return r.packTo(files, func(p artifact.Piece) error { return r.store.Put(context.Background(), p.Digest, p.Data) })
}

func (r *region) packTo(files map[string][]byte, sink func(artifact.Piece) error) *starling.Manifest {
	r.t.Helper()
	dir := r.t.TempDir()
	for name, b := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			r.t.Fatal(err)
		}
		if err := os.WriteFile(path, b, 0o755); err != nil {
			r.t.Fatal(err)
		}
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		r.t.Fatal(err)
	}
	defer root.Close()
	m, err := r.packing.Pack(context.Background(), root, sink)
	if err != nil {
		r.t.Fatal(err)
	}
	return m
}

// publish signs a manifest and puts it into the cache.
func (r *region) publish(m *starling.Manifest) starling.Digest {
	r.t.Helper()
	ctx := context.Background()
	payload, err := m.Encode()
	if err != nil {
		r.t.Fatal(err)
	}
	envelope, err := artifact.Sign(payload, r.creds)
	if err != nil {
		r.t.Fatal(err)
	}
	d := starling.DigestOf(payload)
	if err := r.store.PutManifest(ctx, d, envelope); err != nil {
		r.t.Fatal(err)
	}
	return d
}

// noise returns bytes that do not repeat, the same for a seed.
func noise(seed uint64, n int) []byte {
	rng := rand.New(rand.NewPCG(seed, 7))
	b := make([]byte, n)
	for i := 0; i+8 <= n; i += 8 {
		binary.LittleEndian.PutUint64(b[i:], rng.Uint64())
	}
	return b
}

// machine is one agent in this process.
type machine struct {
	r        *region
	node     starling.Node
	dir      string
	port     int
	client   *http.Client // of get
	conf     Config
	endpoint *endpoint
	agent    *Agent
	cancel   context.CancelFunc
	done     chan error
}

func (r *region) machine(name string, edit ...func(*Config)) *machine {
	r.t.Helper()
	m := &machine{r: r, node: machineNode(name), dir: filepath.Join(r.t.TempDir(), name)}
	m.client = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}
	if m.port = 1; r.pipes == nil { // on virtual time no release listens
		m.port = testenv.PortBlock(r.t)
	}
	m.conf = Config{DataDir: m.dir, Env: map[string]string{"PORT": strconv.Itoa(m.port), "PATH": os.Getenv("PATH")},
		Leader: r.leader, Members: r.roster, Verify: r.verify, Logger: slog.New(r.logs).With("node", name)}
	m.conf.Node, m.conf.Ports = m.node, fmt.Sprint(m.port+1, "-", m.port+testenv.BlockPorts-1)
	for _, f := range edit {
		f(&m.conf)
	}
	m.node = m.conf.Node
	m.start()
	r.t.Cleanup(m.stop)
	return m
}

func (m *machine) start() {
	m.r.t.Helper()
	m.endpoint = m.r.listen(identityOf(m.node)) // closed by stop
	m.node.Addr = m.endpoint.addr()
	c := m.conf
	c.Node, c.DialBlob, c.DialSwarm = m.node, m.endpoint.dialBlob, m.endpoint.dialSwarm
	c.AcceptBlob, c.AcceptSwarm = m.endpoint.accept(testBlob), m.endpoint.accept(testSwarm)
	m.run(c)
}

func (m *machine) run(c Config) {
	t := m.r.t
	t.Helper()
	m.r.roster.set(c.Node)
	a, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	m.agent, m.cancel, m.done = a, cancel, make(chan error, 1)
	go func() { m.done <- a.Run(ctx) }()
}

// stop ends the agent and waits for it. It may be started again.
func (m *machine) stop() {
	if m.cancel == nil {
		return
	}
	m.cancel()
	m.cancel = nil
	if err := <-m.done; err != nil {
		m.r.t.Errorf("%s: %v", m.node.Name, err)
	}
	if m.endpoint != nil {
		m.endpoint.close()
	}
}

func (m *machine) app(parts ...string) string {
	return filepath.Join(append([]string{m.dir, "apps", "hello"}, parts...)...)
}

func (m *machine) report() starling.MachineReport { return m.r.leader.report(m.node.Name, "hello") }

// await waits for a report of a state for a generation.
func (m *machine) await(seq uint64, state starling.MachineState) starling.MachineReport {
	m.r.t.Helper()
	return m.awaitReport(fmt.Sprint("generation ", seq, " ", state), func(r starling.MachineReport) bool {
		return r.Generation.Sequence == seq && r.State == state
	})
}

// awaitReport returns the latest report if it matches, or else the next one that does. Unlike polling, it misses no brief state.
func (m *machine) awaitReport(what string, matches func(starling.MachineReport) bool) starling.MachineReport {
	m.r.t.Helper()
	l, timeout := m.r.leader, time.After(testenv.Patience(m.r.t, 50*time.Second))
	l.mu.Lock()
	reports, seen, more := []starling.MachineReport{l.latest[[2]string{m.node.Name, "hello"}]}, len(l.history), l.reported
	l.mu.Unlock()
	for {
		for _, r := range reports {
			if r.Node == m.node.Name && r.App == "hello" && matches(r) {
				return r
			}
		}
		select {
		case <-more:
		case <-timeout:
			m.r.t.Fatalf("%s: want %s, last report is %+v", m.node.Name, what, m.report())
		}
		l.mu.Lock()
		reports, seen, more = l.history[seen:], len(l.history), l.reported
		l.mu.Unlock()
	}
}

// keepConnection makes get reuse its connection, which then holds up the drain of a release without a proxy.
func (m *machine) keepConnection() {
	m.client.Transport = &http.Transport{}
	m.r.t.Cleanup(m.client.CloseIdleConnections)
}

// get asks the running release.
func (m *machine) get(path string) (string, error) {
	res, err := m.client.Get(fmt.Sprintf("http://127.0.0.1:%d%s", m.port, path))
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	return strings.TrimSpace(string(b)), err
}

// serves reports whether the running release says that it is of a version.
func (m *machine) serves(version string) bool {
	got, err := m.get("/healthz")
	return err == nil && got == version
}

// current reads a file of the current release.
func (m *machine) current(name string) string {
	return strings.TrimSpace(testapp.ReadFileOr(m.app("current", name), ""))
}

// goal is a goal of app hello that every machine is to run at once.
func goal(seq uint64, d starling.Digest, edit ...func(*starling.Goal)) starling.Goal {
	app := starling.App{Name: "hello"}
	app.SetDefaults()
	g := starling.Goal{App: "hello", Home: "here", Generation: starling.Generation{Epoch: 1, Sequence: seq}, Revision: 1,
		Deployment: fmt.Sprintf("d%d", seq), Artifact: d, Origin: "here", Stage: starling.StageActivate, Cutoff: starling.CutoffAll, Deploy: app.Deploy}
	for _, f := range edit {
		f(&g)
	}
	return g
}

// running has the goal run the helper with an HTTP health check.
func running(t testing.TB) func(*starling.Goal) {
	path := testapp.Helper(t)
	return func(g *starling.Goal) {
		g.Deploy.Run = []string{path, "helper-serve"}
		g.Deploy.Health = &starling.Health{HTTP: "http://127.0.0.1:$PORT/healthz", Interval: testapp.Dur(200 * time.Millisecond),
			Timeout: testapp.Dur(20 * time.Second), HealthyAfter: testapp.Dur(60 * time.Millisecond), Deadline: testapp.Dur(2 * time.Minute)}
	}
}

// versionFiles is the tree of a release that serves a version.
func versionFiles(version, mode string) map[string][]byte {
	return map[string][]byte{"version": []byte(version), "mode": []byte(mode), "data/blob": noise(1, 16<<10)}
}
