package agent

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/agent/assets"
	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/driver/container"
	"github.com/starlingdeploy/starling/agent/driver/native"
	"github.com/starlingdeploy/starling/agent/driver/systemd"
	"github.com/starlingdeploy/starling/agent/jobrun"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/vault"
	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/host/fsutil"
	"github.com/starlingdeploy/starling/internal/host/selftest"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// Pace of the loop.
const (
	memberPause = 200 * time.Millisecond // between two looks at the members
	loopTick    = time.Second            // progress on disk and in reports
)

// Agent is a machine. It is made by New and lives in Run.
type Agent struct {
	conf      Config
	log       *slog.Logger
	events    chan event
	run       *runner
	apps      map[string]*app
	swarm     *swarmRunner
	catalog   *catalog
	reports   *reporter
	ledger    ledger
	meter     *meter
	ports     *portBook
	images    *container.Store
	binary    *binaryCopy
	copying   *semaphore.Weighted // see spare
	users     *userBook           // nil: apps run as this agent's user
	appRoutes *appRoutes
	crashes   sums[string]              // by app
	drivers   sync.Map                  // *native.Driver by app, for metrics
	fetched   sums[starling.SourceKind] // bytes

	upload, download *blobcache.Limit
	tagged           atomic.Pointer[starling.Node] // see node
	retagged         chan struct{}                 // room for one
	learned          *goalsLearned                 // the last; nil: none yet

	disk      diskState
	diskFault starling.NodeFault // of the last test; the loop owns it

	hostStopping atomic.Bool // see BeforeStop

	runsApps string // as whom, where their files do not say so; see starling.MachineReport
}

// event is what workers tell the loop, which alone calls apply. An event that the
// loop does not live to see is discarded, to free what it carries.
type event interface {
	apply()
	discard()
	owner() *app // whose it is; nil: the swarm's
}

// light is embedded by events that carry nothing to be freed.
type light struct{}

func (light) discard() {}

// common is embedded by events of the swarm.
type common struct{}

func (common) owner() *app { return nil }

// runner starts workers and takes their events.
type runner struct {
	ctx    context.Context // ends with the agent; every worker ends then
	events chan<- event
	wg     sync.WaitGroup
}

func (r *runner) work(do func()) { r.wg.Go(do) }

// post waits for the loop to have room.
func (r *runner) post(ev event) {
	select {
	case r.events <- ev:
	case <-r.ctx.Done():
		ev.discard()
	}
}

// New returns an agent. It touches nothing yet.
func New(conf Config) (*Agent, error) {
	if err := conf.check(); err != nil {
		return nil, err
	}
	a := &Agent{conf: conf, log: conf.Logger, apps: map[string]*app{}, catalog: &catalog{}, ports: &portBook{log: conf.Logger},
		meter: newMeter(conf.DownloadBytesPerSecond), runsApps: proc.UserName(os.Geteuid())}
	a.images = &container.Store{Dir: filepath.Join(conf.DataDir, containersDir), Runtime: conf.ContainerRuntime, Keeper: conf.Keeper, Log: a.log}
	a.binary, a.copying = newBinaryCopy(conf.DataDir), semaphore.NewWeighted(1)
	a.disk.test = selftest.NewDisk(filepath.Join(conf.DataDir, appsDir))
	a.reports = newReporter(conf.Leader, a.log)
	a.reports.load = conf.Load
	a.upload, a.download = blobcache.NewAdjustableLimit(conf.UploadBytesPerSecond), blobcache.NewAdjustableLimit(conf.DownloadBytesPerSecond)
	a.retagged = make(chan struct{}, 1)
	a.appRoutes = newAppRoutes(a)
	switch {
	case conf.AppUsers && proc.HasOtherUsers():
		a.users, a.runsApps = &userBook{log: conf.Logger, accounts: conf.UserAccounts, apps: map[string]int{}}, starling.OwnUser
	case conf.AppUsers:
		conf.Logger.Warn("apps run as the agent's user: only root can run them as other users")
	}
	return a, nil
}

// Run is the machine's life; call it once. It returns nil when ctx ends, after the
// releases' processes were stopped, and an error if the data directory cannot be
// used (ErrConflict: another agent uses it) or streams can no longer be accepted.
func (a *Agent) Run(ctx context.Context) error {
	if err := makeDirs(filepath.Join(a.conf.DataDir, appsDir)); err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	lock, err := lockDataDir(a.conf.DataDir)
	if err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	defer func() {
		if err := fsutil.Unlock(lock); err != nil {
			a.log.Warn("failed to unlock the data directory", "error", err)
		}
	}()

	if err := fsutil.WithholdDescriptors(); err != nil {
		a.log.Warn("apps may inherit the agent's open files", "error", err)
	}
	vault.RemoveAbandoned(a.log)
	group, inner := errgroup.WithContext(ctx)
	client := a.setUp(inner)
	close(a.appRoutes.ready)
	defer client.Close()
	group.Go(func() error {
		if err := a.load(); err != nil {
			return err
		}
		group.Go(func() error { a.images.RemoveLeftovers(); return nil })
		group.Go(func() error { selftest.Watch(inner, a.testDisk, func(selftest.Result) {}); return nil })
		group.Go(func() error { a.pollGoals(inner); return nil })
		group.Go(func() error { a.reports.run(inner); return nil })
		group.Go(func() error { return a.swarm.acceptLinks(inner, a.conf.AcceptSwarm) })
		group.Go(func() error { return a.serveBlobs(inner) })
		a.loop(inner)
		return nil
	})
	err = group.Wait()
	a.cleanUp()
	if ctx.Err() != nil {
		return nil // the wish of the caller
	}
	return fmt.Errorf("agent: %w", err)
}

// cleanUp waits for the workers and closes what they have left.
func (a *Agent) cleanUp() {
	a.run.wg.Wait()
	for len(a.events) > 0 {
		(<-a.events).discard()
	}
	for _, r := range a.catalog.all() {
		if err := r.close(); err != nil {
			a.log.Warn("failed to close release", "error", err)
		}
	}
	for _, p := range a.apps {
		p.ops.native.Leave()
		if err := p.ops.out.Close(); err != nil {
			p.log.Warn("failed to close log", "error", err)
		}
	}
}

func (a *Agent) setUp(ctx context.Context) *blobcache.Client {
	a.events = make(chan event, maxEventQueueEvents)
	a.run = &runner{ctx: ctx, events: a.events}
	client := blobcache.NewClient(a.meter.dial(a.download.Reads(blobcache.Dial(a.conf.DialBlob))))
	client.Role = starling.RoleMachine
	a.swarm = newSwarmRunner(a, client)
	return client
}

// loop owns the apps and the swarm runner: it applies events one after the other. When
// ctx ends it stops what runs.
func (a *Agent) loop(ctx context.Context) {
	defer a.tearDown()
	tick := time.NewTicker(loopTick)
	defer tick.Stop()
	restore := time.NewTicker(vault.RestoreInterval)
	defer restore.Stop()
	members := time.NewTimer(0)
	members.Stop()
	defer members.Stop()
	defer a.swarm.wake.Stop()
	defer a.swarm.progress.Stop()
	changed := a.lookAtMembers()
	a.stepAll(appstate.Reconcile{})
	for {
		select {
		case <-ctx.Done():
			return
		case ev := <-a.events:
			a.of(ev.owner(), ev.apply)
		case <-a.swarm.wake.C:
			a.of(nil, func() { a.swarm.step(swarm.Tick{}) })
		case <-a.swarm.progress.C:
			a.of(nil, a.swarm.reportProgress)
		case <-a.retagged:
			a.chooseAgain()
		case <-changed:
			changed = nil
			members.Reset(memberPause)
		case <-members.C:
			changed = a.lookAtMembers()
		case <-restore.C:
			a.each(func(p *app) { p.ops.vault.RestoreOrLog() })
		case now := <-tick.C:
			a.meter.tick()
			a.of(nil, func() { a.swarm.rest(now) })
			a.each(func(p *app) {
				if d := p.download; d != nil {
					d.sync()
				}
				p.step(appstate.Tick{})
				p.clearSecretsAfterRuns()
			})
			a.of(nil, func() { a.steerStaging(now) })
		}
	}
}

// lookAtMembers takes in the members; the channel closes when they change again.
func (a *Agent) lookAtMembers() <-chan struct{} {
	changed := a.conf.Members.Changed() // before the look, so that no change is missed
	a.of(nil, func() { a.swarm.setMembers(a.conf.Members.Members()) })
	return changed
}

// tearDown stops every release and closes every link.
func (a *Agent) tearDown() {
	var stopping sync.WaitGroup
	for _, p := range a.apps {
		if svc := p.now.svc; svc != nil {
			stopping.Go(svc.Leave)
		}
	}
	for _, l := range a.swarm.links {
		a.swarm.drop(l)
	}
	stopping.Wait()
}

// app returns an app's state, made if need be.
func (a *Agent) app(name string) *app {
	if p := a.apps[name]; p != nil {
		return p
	}
	rec := appstate.NewRecord()
	rec.Inherited.OwnUsers = a.users != nil
	p := &app{
		a: a, name: name, dir: appDir(filepath.Join(a.conf.DataDir, appsDir, name)), log: a.log.With("app", name),
		state: appstate.New(rec, *a.node(), false), releases: map[starling.Digest]*release{},
	}
	p.ops = appOps{
		dir: p.dir, root: a.conf.Root, node: a.node, env: a.conf.Env, keeper: a.conf.Keeper, scopes: a.conf.Systemd, ports: a.ports, users: a.users, log: p.log, upgrade: a.conf.Upgrade, images: a.images, binary: a.binary,
		out:     applog.NewFile(p.dir.join(outputName), starling.DefaultLogMB<<20, starling.DefaultLogFiles, p.log),
		access:  applog.NewFile(p.dir.join(accessLogName), starling.DefaultLogMB<<20, starling.DefaultLogFiles, p.log),
		assets:  &assets.Store{Dir: p.dir.join(assetsName)},
		systemd: systemd.Driver{Bus: systemd.Bus{Address: a.conf.SystemBus}},
		native: native.New(native.Config{AppDir: string(p.dir), DataDir: p.dir.data(), LogFile: p.dir.join(outputName),
			Keeper: a.conf.Keeper, KeeperEnv: a.conf.KeeperEnv, Scope: a.scopeFunc(), Private: privatePorts{a.ports}, Log: p.log,
			CurrentLink: p.dir.join(currentName), Changed: func() { a.run.post(serviceChanged{p: p}) },
			AssetsDir: p.dir.join(assetsName), Restores: p.ops.restoresFiles,
			StandbyWithoutCheck: a.conf.standbyWithoutCheck, AccessLog: p.ops.writeAccessLog, Excuses: a.excusesRelease}),
		notify:  func() { a.run.post(serviceChanged{p: p}) },
		crashed: p.noteCrash,
		remark:  p.postRemark,
		serves:  func(g *starling.Goal, c driver.Conditions) { a.run.post(servingChanged{p: p, goal: g, conditions: c}) },
		gone:    func(rel *release, d starling.Digest) { a.run.post(releaseGone{p: p, rel: rel, artifact: d}) },
		mender: &mender{node: &a.conf.Node, members: a.conf.Members, blobs: a.swarm.blobs, catalog: a.catalog,
			mended: func(r *release) { a.run.post(releaseMended{a: a, rel: r}) }},
	}
	p.ops.vault = vault.Open(vault.Config{DataDir: a.conf.DataDir, App: name, Request: a.conf.Secrets, User: p.ops.userOf, Output: p.ops.out, Log: p.log})
	p.ops.awaitTurn = p.awaitTurn
	p.ops.runs = &jobrun.Store{Dir: p.dir.join(runsName), Runner: a.conf.Keeper, RunnerEnv: a.conf.KeeperEnv, Scope: a.scopeFunc(), Log: p.log}
	a.apps[name] = p
	a.drivers.Store(name, p.ops.native)
	return p
}

// steerSwarm takes part in the swarms of the artifacts that goals ask for, and in no other.
func (a *Agent) steerSwarm() {
	wanted := map[starling.Digest]bool{}
	urgent := map[starling.Digest]blobcache.Urgency{} // of the most urgent goal that wants it
	share := func(p *app, g *starling.Goal) {
		u := blobcache.Urgency{Priority: g.Priority, Deadline: g.Deadline}
		if other, ok := urgent[g.Artifact]; ok {
			u = u.Max(other)
		}
		urgent[g.Artifact], wanted[g.Artifact] = u, true
		part := a.swarm.parts[g.Artifact]
		if rel := p.releases[g.Artifact]; rel != nil && (part == nil || !a.catalog.has(part.rel)) { // another app's may be gone
			sel, _ := starling.StoredSelector(g.Deploy.Targets) // parsed well: it chose this machine
			a.swarm.begin(rel, sel)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(a.apps)) {
		p := a.apps[name]
		if b := p.state.MissingBaseline(); b != nil && p.state.Managed() {
			wanted[b.Artifact] = true
		}
		if g := p.state.MissingEarlier(); g != nil {
			wanted[g.Artifact] = true
		}
		if g := p.state.Record().Goal; p.state.Managed() && g.Stage.AtLeast(starling.StageFetch) && !p.state.Wanted().IsZero() {
			share(p, g)
		}
		if g := p.state.Staging(); g != nil {
			share(p, g)
		}
	}
	a.catalog.setUrgencies(urgent)
	for _, d := range slices.Collect(maps.Keys(a.swarm.parts)) {
		if !wanted[d] {
			a.swarm.end(d)
		}
	}
}
