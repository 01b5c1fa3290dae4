package load

import (
	"cmp"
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

	"github.com/starlingdeploy/starling/bench/load/serving"
	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/rig/lab"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/client"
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
	world   *rig.Cluster // its Lab is nil without root
	nodes   []node       // that can break
	plans   []appPlan
	repos   map[string]*rig.Repository // by app name
	webhook webhook

	mu     sync.Mutex
	faults []fault
}

func (c *config) runLocal(ctx context.Context, tell trial.Progress) (out *trial.Outcome, err error) {
	for _, program := range []string{c.bin, "git"} {
		if _, err := exec.LookPath(program); err != nil {
			return nil, err
		}
	}
	l := &local{cfg: c, clock: clock(time.Now()), repos: map[string]*rig.Repository{}}
	if l.world, err = c.plan(tell).New(); err != nil {
		return nil, err
	}
	defer func() {
		tell.Tell("stopping the cluster", 0, 0, "")
		failed := out == nil || out.Broken != nil
		if l.world.Keep = c.keep || failed && ctx.Err() == nil; l.world.Keep {
			addError(out, &err, l.writeFaultLog(l.world.Dir))
			c.log.Info("the logs are kept", "dir", l.world.Dir)
		}
		addError(out, &err, l.world.Close())
	}()
	if c.serves {
		return serving.Run(ctx, c.serving, l.world, tell)
	}
	if err := l.start(ctx); err != nil {
		return nil, err
	}
	res := &result{Truth: "machines", Seed: c.seed, Faults: map[faultKind]int{}}
	err = rig.During(ctx, func(ctx context.Context) error { return l.measure(ctx, tell, res) }, l.world.Supervise)
	for _, e := range l.world.Exits() {
		if !slices.Contains(res.Exits, e.Name) {
			res.Exits = append(res.Exits, e.Name)
			c.log.Warn("an agent has exited", "name", e.Name, "log", e.LastLine)
		}
	}
	if err != nil {
		return nil, err
	}
	return res.outcome(), nil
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
	return rig.During(ctx, func(ctx context.Context) error { return l.deploy(ctx, d, res) },
		func(ctx context.Context) error { return l.visit(ctx, &res.visits) })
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
	var faultErr error // also of the last repairs, which During ignores
	err = rig.During(ctx, func(ctx context.Context) error {
		records = d.run(ctx, "deploying", planSteps(c.random(streamSteps), l.plans, c.deployments), c.interval(), func(share float64) {
			if share >= leaveAt {
				leaveOnce()
			}
		})
		return ctx.Err()
	}, func(ctx context.Context) error {
		faultErr = l.injectFaults(ctx, leave)
		return faultErr
	})
	if err = cmp.Or(err, faultErr); err != nil {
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

// plan gives each process its own namespaces and disk, if it can.
func (c *config) plan(tell trial.Progress) rig.Plan {
	plan := rig.Plan{Bin: c.bin, Dir: c.dir, Size: c.worldSize(), Tell: tell, OwnHosts: lab.Isolated(), OwnPIDs: true, Prefix: c.scheduling}
	if plan.OwnHosts {
		plan.Disks = map[starling.Role]uint64{starling.RoleServer: diskBytes, starling.RoleCache: diskBytes, starling.RoleWorker: diskBytes, starling.RoleMachine: diskBytes}
	} else if plan.Size.AppPorts = true; c.brokenShare > 0 {
		c.log.Warn("no disk or network faults: nodes are only frozen or slow, and an absent region's server is frozen", "reason", lab.Possible())
	}
	return plan
}

// scheduling returns the command prefix with which a process shares the computer. Wake-ups
// of 150 agents would otherwise take most of two cores, and an equal share would starve the servers.
// Machines that serve visitors keep their priority, because their delays would fail releases.
func (c *config) scheduling(_ string, role starling.Role, _ lab.Host) []string {
	const timerSlackNS = 1_000_000
	nice := map[starling.Role]int{starling.RoleCache: 3, starling.RoleWorker: 3, starling.RoleMachine: 5}[role]
	if c.serves {
		nice = 0
	}
	return []string{"sh", "-c", fmt.Sprintf(`echo %d >/proc/self/timerslack_ns; GOMAXPROCS=1 exec nice -n %d "$@"`, timerSlackNS, nice), "sh"}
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
	monorepo := &rig.Repository{Dir: filepath.Join(dir, "monorepo")}
	for _, a := range l.plans {
		if l.repos[a.name] = monorepo; !a.monorepo {
			l.repos[a.name] = &rig.Repository{Dir: filepath.Join(dir, a.name)}
		}
	}
	return errors.Join(os.Mkdir(dir, 0o755), l.world.Configure())
}

func (l *local) start(ctx context.Context) (err error) {
	if err := l.configure(); err != nil {
		return err
	}
	if err := l.world.Start(ctx); err != nil {
		return err
	}
	for _, p := range l.world.WithRole(starling.RoleServer) {
		transport := &http.Transport{MaxIdleConnsPerHost: l.cfg.apps}
		if l.world.Lab != nil {
			transport.DialContext = l.world.Host(p).Dial
		}
		access := client.Config{Addr: "http://" + p.HTTP, HTTP: &http.Client{Transport: transport}}
		if l.world.APIs[p.Region], err = client.New(access); err != nil {
			return err
		}
		l.world.OnClose(func() error { transport.CloseIdleConnections(); return nil })
		if p.Region == firstRegion {
			hook, err := l.world.APIs[p.Region].CreateWebhook(ctx, starling.NewWebhook{Name: "load", Kind: starling.WebhookGitHub})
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
	spec.Source.Git = l.repos[a.name].Dir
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
		return l.world.APIs[firstRegion]
	}
	return l.world.APIs[a.home]
}

func (l *local) submit(ctx context.Context, records []*record) error {
	r := records[0]
	repo := l.repos[r.app.name]
	files, err := commitFiles(records)
	if err != nil {
		return err
	}
	parent, sha, err := repo.Commit(ctx, files)
	if err != nil {
		return err
	}
	if r.kind == stepPush {
		return whileUnavailable(ctx, func(ctx context.Context) error { return l.webhook.push(ctx, repo.Dir, parent, sha, records) })
	}
	return r.create(ctx, func(ctx context.Context, key string) (*starling.Deployment, error) {
		return l.api(r.app).Submit(ctx, starling.Submission{App: r.app.name, SHA: sha, IdempotencyKey: key})
	})
}
