package load

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/bench/load/serving"
	"github.com/starlingdeploy/starling/bench/rig/faults"
	"github.com/starlingdeploy/starling/bench/rig/lab"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	diskBytes   = 32 << 30 // of tmpfs, which uses only what is written
	firstRegion = "r1"     // has the webhook, and never leaves
	leaveAt     = 0.4      // share of the deployments after which a region leaves

	baselineDivisor        = 10
	minBaselineDeployments = 20
)

// local is a world with the test's repositories and faults.
type local struct {
	cfg     *config
	clock   clock
	world   *devcluster.World
	lab     *lab.Lab            // nil without root
	hosts   map[string]lab.Host // by process name
	nodes   []node              // that can break
	plans   []appPlan
	repos   map[string]*repository    // by app name
	clients map[string]*client.Client // by region
	webhook webhook
	closers []func() error

	mu     sync.Mutex
	faults []fault
}

func dataDir(worldDir, process string) string { return filepath.Join(worldDir, process, "data") }

func (c *config) runLocal(ctx context.Context, tell trial.Progress) (out *trial.Outcome, err error) {
	for _, program := range []string{c.bin, "git"} {
		if _, err := exec.LookPath(program); err != nil {
			return nil, err
		}
	}
	dir, err := os.MkdirTemp(c.dir, "starling-load-")
	if err != nil {
		return nil, err
	}
	l := &local{cfg: c, clock: clock(time.Now()), hosts: map[string]lab.Host{}, repos: map[string]*repository{}, clients: map[string]*client.Client{}}
	defer func() {
		tell.Tell("stopping the cluster", 0, 0, "")
		for _, closer := range slices.Backward(l.closers) {
			addError(out, &err, closer())
		}
		if failed := out == nil || out.Broken != nil; c.keep || failed && ctx.Err() == nil {
			addError(out, &err, l.writeFaultLog(dir))
			c.log.Info("the logs are kept", "dir", dir)
		} else {
			addError(out, &err, os.RemoveAll(dir))
		}
	}()
	tell.Tell("starting the cluster", 0, 0, "")
	if err := l.createWorld(dir); err != nil {
		return nil, err
	}
	if c.serves {
		return serving.Run(ctx, c.serving, l.world, l.hosts, tell)
	}
	if err := l.start(ctx); err != nil {
		return nil, err
	}
	res := &result{Truth: "machines", Seed: c.seed, Faults: map[faultKind]int{}}
	err = alongside(ctx, func(ctx context.Context) error { return l.supervise(ctx, &res.Exits) },
		func(ctx context.Context) error { return l.measure(ctx, tell, res) })
	if err != nil {
		return nil, err
	}
	return res.outcome(), nil
}

// alongside runs background until main returns. An error of either ends both.
func alongside(ctx context.Context, background, main func(context.Context) error) error {
	g, ctx := errgroup.WithContext(ctx)
	ctx, cancel := context.WithCancel(ctx)
	g.Go(func() error { return background(ctx) })
	g.Go(func() error {
		defer cancel()
		return main(ctx)
	})
	return g.Wait()
}

func (l *local) measure(ctx context.Context, tell trial.Progress, res *result) (err error) {
	c := l.cfg
	d := &driver{cfg: c, cluster: l, apps: newApps(l.plans), clock: l.clock, tell: tell}
	if err := l.planServingApps(ctx); err != nil {
		return err
	}
	if err := createApps(ctx, d.apps, tell, l.createApp); err != nil {
		return err
	}
	if err := d.prepare(ctx); err != nil {
		return trial.Wrong(err)
	}
	return alongside(ctx, func(ctx context.Context) error { return l.visit(ctx, &res.visits) },
		func(ctx context.Context) error { return l.deploy(ctx, d, res) })
}

// deploy runs the baseline, and then the deployments with faults.
func (l *local) deploy(ctx context.Context, d *driver, res *result) (err error) {
	c := l.cfg
	if c.brokenShare > 0 {
		// It is long enough for one push to have its usual share.
		count := min(c.deployments, max(c.deployments/baselineDivisor, minBaselineDeployments, int(float64(c.apps/monorepoEvery)/pushShare)))
		records := d.run(ctx, "baseline without faults", planSteps(c.random(streamBaseline), l.plans, count), c.interval(), nil)
		res.Baseline = new(summarize(records, count, nil))
		res.Baseline.Slowest = nil
	}
	var records []*record
	leave := make(chan struct{})
	leaveOnce := sync.OnceFunc(func() { close(leave) })
	err = alongside(ctx, func(ctx context.Context) error { return l.injectFaults(ctx, leave) }, func(ctx context.Context) error {
		records = d.run(ctx, "deploying", planSteps(c.random(streamSteps), l.plans, c.deployments), c.interval(), func(share float64) {
			if share >= leaveAt {
				leaveOnce()
			}
		})
		return ctx.Err()
	})
	if err != nil {
		return err
	}
	if err := l.checkWatches(ctx, records); err != nil {
		return err
	}
	res.summary = summarize(records, c.deployments, l.recordedFaults())
	for _, f := range l.recordedFaults() {
		res.Faults[f.kind]++
	}
	res.endState, err = d.catchUp(ctx)
	return err
}

// createWorld gives each process its own namespaces and disk, if it can.
func (l *local) createWorld(dir string) (err error) {
	size := l.cfg.worldSize()
	var hosts []devcluster.Host
	if lab.Isolated() {
		if l.lab, err = lab.Up(size.Regions*(size.Servers+size.Caches+size.Workers) + size.Machines); err != nil {
			return err
		}
		l.closers = append(l.closers, l.lab.Down)
		for i, h := range l.lab.Hosts() {
			hosts = append(hosts, devcluster.Host{IP: h.IP, Prefix: append(h.Prefix(), scheduling(size, i, l.cfg.serves)...), Dial: h.Dial, OwnPIDs: true})
		}
	} else if l.cfg.brokenShare > 0 {
		l.cfg.log.Warn("no disk or network faults: nodes are only frozen or slow, and an absent region's server is frozen", "reason", lab.Possible())
	}
	size.AppPorts = l.lab == nil
	if l.world, err = devcluster.New(l.cfg.bin, dir, size, hosts...); err != nil {
		return err
	}
	defer func() { l.closers = append(l.closers, l.world.Close) }() // so that it closes before the disks
	for i := range hosts {
		name := l.world.Procs[i].Name
		l.hosts[name] = l.lab.Hosts()[i]
		if err := faults.MountDisk(dataDir(dir, name), diskBytes); err != nil {
			return err
		}
		l.closers = append(l.closers, func() error { return faults.Unmount(dataDir(dir, name)) })
	}
	return nil
}

// configure places the apps, and sets the machines' tags and the workers' slots.
func (l *local) configure() error {
	for _, p := range l.world.Procs {
		if p.Role != starling.RoleServer {
			l.nodes = append(l.nodes, node{p.Name, p.Region, p.Role})
		}
	}
	l.plans = planApps(l.cfg.prefix, l.cfg.apps)
	machines := slices.DeleteFunc(slices.Clone(l.nodes), func(n node) bool { return n.role != starling.RoleMachine })
	for name, tags := range placeApps(l.cfg.random(streamApps), l.plans, machines) {
		l.world.Named(name).Tags = tags
	}
	for i, p := range l.world.WithRole(starling.RoleWorker) {
		p.Slots = (l.cfg.slots + i%l.cfg.size.Workers) / l.cfg.size.Workers
	}
	dir := filepath.Join(l.world.Dir, "git")
	monorepo := &repository{dir: filepath.Join(dir, "monorepo")}
	for _, a := range l.plans {
		if l.repos[a.name] = monorepo; !a.monorepo {
			l.repos[a.name] = &repository{dir: filepath.Join(dir, a.name)}
		}
	}
	return errors.Join(os.Mkdir(dir, 0o755), l.world.Configure())
}

func (l *local) start(ctx context.Context) (err error) {
	if err := l.configure(); err != nil {
		return err
	}
	if err := l.world.Start(); err != nil {
		return err
	}
	if _, err := l.world.Ready(ctx); err != nil {
		return err
	}
	for _, p := range l.world.WithRole(starling.RoleServer) {
		transport := &http.Transport{MaxIdleConnsPerHost: l.cfg.apps}
		if l.lab != nil {
			transport.DialContext = l.hosts[p.Name].Dial
		}
		access := client.Config{Addr: "http://" + p.HTTP, HTTP: &http.Client{Transport: transport}}
		if l.clients[p.Region], err = client.New(access); err != nil {
			return err
		}
		l.closers = append(l.closers, func() error { transport.CloseIdleConnections(); return nil })
		if p.Region == firstRegion {
			hook, err := l.clients[p.Region].CreateWebhook(ctx, starling.NewWebhook{Name: "load", Kind: starling.WebhookGitHub})
			if err != nil {
				return fmt.Errorf("create the webhook: %w", err)
			}
			l.webhook = webhook{access.HTTP, access.Addr + hook.Path, hook.Secret}
		}
	}
	return nil
}

func (l *local) createApp(ctx context.Context, a *appPlan) error {
	spec := a.spec()
	spec.Source.Git = l.repos[a.name].dir
	if a.monorepo {
		spec.Source.Paths = &[]string{a.name}
	}
	spec.Build = &starling.BuildSpec{Command: []string{"cp", "-r", a.name, "out"}, Output: "out"}
	return whileUnavailable(ctx, func(ctx context.Context) error {
		_, err := l.api(a).ApplyApp(ctx, spec, nil)
		return err
	})
}

// api returns the client of an app's home. While that is absent, users can reach only other regions.
func (l *local) api(a *appPlan) *client.Client {
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.ContainsFunc(l.faults, func(f fault) bool { return f.kind == absentRegion && f.region == a.home && f.to == unrepaired }) {
		return l.clients[firstRegion]
	}
	return l.clients[a.home]
}

func (l *local) submit(ctx context.Context, records []*record) error {
	r := records[0]
	repo := l.repos[r.app.name]
	parent, sha, err := repo.commit(ctx, records)
	if err != nil {
		return err
	}
	if r.kind == stepPush {
		return whileUnavailable(ctx, func(ctx context.Context) error { return l.webhook.push(ctx, repo.dir, parent, sha, records) })
	}
	return r.create(ctx, func(ctx context.Context, key string) (*starling.Deployment, error) {
		return l.api(r.app).Submit(ctx, starling.Submission{App: r.app.name, SHA: sha, IdempotencyKey: key})
	})
}

// scheduling returns the command prefix with which the i-th process of a world shares the computer. Wake-ups
// of 150 agents would otherwise take most of two cores, and an equal share would starve the servers.
// Machines that serve visitors keep their priority, because their delays would fail releases.
func scheduling(size devcluster.Size, i int, serves bool) []string {
	const timerSlackNS = 1_000_000
	nice, perRegion := 5, size.Servers+size.Caches+size.Workers
	if serves {
		nice = 0
	} else if i < size.Regions*perRegion {
		if nice = 3; i%perRegion < size.Servers {
			nice = 0
		}
	}
	script := fmt.Sprintf(`echo %d >/proc/self/timerslack_ns; GOMAXPROCS=1 exec nice -n %d "$@"`, timerSlackNS, nice)
	return []string{"sh", "-c", script, "sh"}
}
