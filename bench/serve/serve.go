package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// ServeConfig configures a benchmark of Starling's effect on an app's clients. It alternates between the same program
// standalone and deployed as an app, and then measures requests during release switches.
type ServeConfig struct {
	Bin      string   // the starling binary
	Self     string   // a program that implements AnswerCommand; deployed unless Content is set
	Content  string   // a folder with the program to serve; empty: Self
	Command  []string // runs in that folder and listens on $PORT
	Clients  int      // closed-loop clients; half of them connect anew for each request
	Rounds   int      // of each system
	Round    time.Duration
	Switches int
	Given    bool          // the program uses socket activation, see sd_listen_fds(3)
	Drain    time.Duration // time for an old release to finish its requests
	Switch   string        // the app's switch setting; empty: not set
	Compare  []string      // proxies to measure in front of the program by itself: "haproxy", "traefik"
	Idle     time.Duration // without requests, before the memory of proxies is read
	Tell     trial.Progress
}

// AnswerCommand is the command of Self that calls Answer.
const AnswerCommand = "answer"

// ServeResult is the result of ServeConfig.Run. Each ratio is App divided by Direct, using medians over the rounds.
type ServeResult struct {
	Direct          Served  `json:"direct"`
	App             Served  `json:"app"`
	ThroughputRatio float64 `json:"throughput_ratio"`
	P99Ratio        float64 `json:"p99_ratio"`
	// Switching covers the requests during release switches.
	Switching Served  `json:"switching"`
	Switches  int     `json:"switches"`
	SwitchS   float64 `json:"switch_s"` // mean time from a submission to the end of its deployment

	// ProxyIdleMB is the resident memory of Starling's proxy after the idle time, if the app has one.
	ProxyIdleMB float64 `json:"proxy_idle_mb,omitempty"`
	// Traefik is the result for the program behind Traefik, if requested. TraefikRatio is App's throughput divided by Traefik's.
	Traefik       *Served `json:"traefik,omitempty"`
	TraefikRatio  float64 `json:"traefik_ratio,omitempty"`
	TraefikIdleMB float64 `json:"traefik_idle_mb,omitempty"`
	// The same for HAProxy.
	HAProxy       *Served `json:"haproxy,omitempty"`
	HAProxyRatio  float64 `json:"haproxy_ratio,omitempty"`
	HAProxyIdleMB float64 `json:"haproxy_idle_mb,omitempty"`

	// CPU is measured only if HAProxy is compared. Its keys are the compared proxies, and "starling" if the app has a proxy.
	CPU map[string]*ProxyCPU `json:"cpu,omitempty"`
	// Starling's CPU time per request divided by HAProxy's, with kept and with new connections.
	HAProxyCPUKeptRatio float64 `json:"haproxy_cpu_kept_ratio,omitempty"`
	HAProxyCPUNewRatio  float64 `json:"haproxy_cpu_new_ratio,omitempty"`
}

// Check validates the configuration.
func (c *ServeConfig) Check() error {
	switch {
	case c.Content != "" && len(c.Command) == 0:
		return starling.Invalidf("--command", "is missing: say what of the folder serves at $PORT")
	case !slices.Contains([]starling.SwitchMethod{"", starling.SwitchProxy, starling.SwitchSockets, starling.SwitchStopFirst}, starling.SwitchMethod(c.Switch)):
		return starling.Invalidf("--switch", "%.40q: use proxy, sockets or stop-first", c.Switch)
	case c.Given && c.proxied():
		return starling.Invalidf("--listen-fds", "cannot be combined with --switch proxy")
	case slices.ContainsFunc(c.Compare, func(name string) bool { return name != haproxy && name != traefik }):
		return starling.Invalidf("--compare", "%.40q: use haproxy, traefik or both", strings.Join(c.Compare, ","))
	}
	return cmp.Or(
		trial.Between("--clients", c.Clients, 2, 1000),
		trial.Between("--rounds", c.Rounds, 1, 100),
		trial.Between("--round", c.Round, 100*time.Millisecond, time.Hour),
		trial.Between("--switches", c.Switches, 0, 1000),
		trial.Between("--idle", c.Idle, 0, time.Hour),
	)
}

func (c *ServeConfig) proxied() bool { return starling.SwitchMethod(c.Switch) == starling.SwitchProxy }

// method is POST, except for a program of the user's, which may only know GET.
func (c *ServeConfig) method() string {
	if c.Content != "" {
		return http.MethodGet
	}
	return http.MethodPost
}

// Run starts a region with one machine, measures, and stops it.
func (c ServeConfig) Run(ctx context.Context) (*ServeResult, error) {
	for _, name := range c.Compare {
		if _, err := exec.LookPath(proxyProgram(name)); err != nil {
			return nil, fmt.Errorf("--compare: %w", err)
		}
	}
	res := &ServeResult{Switches: c.Switches}
	c.Tell.Tell("starting a region", 0, 0, "")
	err := rig.Plan{Bin: c.Bin, Size: devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Machines: 1}, Tell: c.Tell}.Run(ctx, func(w *rig.Cluster) error {
		m := w.WithRole(starling.RoleMachine)[0]
		s := &serving{ServeConfig: c, api: w.API, agent: m, appAt: net.JoinHostPort("127.0.0.1", strconv.Itoa(m.AppPort)), dir: filepath.Join(w.Dir, "served")}
		return s.measure(ctx, res)
	})
	return res, err
}

// serving is the state of one run.
type serving struct {
	ServeConfig
	api      *client.Client
	dir      string // the program's folder
	appAt    string
	agent    *devcluster.Proc
	releases [2]starling.Digest
}

const servedApp = "served"

func (s *serving) measure(ctx context.Context, res *ServeResult) (err error) {
	if err := s.prepareApp(ctx); err != nil {
		return err
	}
	if err := s.switchTo(ctx, 0); err != nil {
		return err
	}
	direct, err := s.startDirect(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, direct.end()) }()
	targets := []target{{at: direct.at, served: &res.Direct}, {at: s.appAt, served: &res.App}}
	rivals := s.rivalProxies(res)
	for i := range rivals {
		r := &rivals[i]
		if r.server, err = r.start(ctx, direct.at); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, r.server.end()) }()
		targets = append(targets, target{at: r.server.at, served: r.served})
	}
	if err := s.measureInTurns(ctx, targets); err != nil {
		return err
	}
	res.ThroughputRatio = res.App.PerS / res.Direct.PerS
	res.P99Ratio = res.App.MS.P99 / res.Direct.MS.P99
	for _, r := range rivals {
		*r.ratio = res.App.PerS / r.served.PerS
	}
	if slices.Contains(s.Compare, haproxy) {
		if err := s.measureCPU(ctx, res, rivals); err != nil {
			return err
		}
	}
	if err := s.measureSwitches(ctx, res); err != nil {
		return err
	}
	return s.measureIdle(ctx, res, rivals)
}

// target is an address whose throughput is measured.
type target struct {
	at     string
	served *Served
	rounds []*load
}

func (s *serving) measureInTurns(ctx context.Context, targets []target) error {
	for round := range s.Rounds {
		for i := range targets {
			t := &targets[(i+round)%len(targets)] // rotate which target goes first
			s.Tell.Tell("asking "+t.at, float64(round), float64(s.Rounds), "rounds")
			l := startLoad(ctx, t.at, s.method(), s.Clients)
			_ = retry.Sleep(ctx, s.Round) // what follows looks at ctx
			t.rounds = append(t.rounds, l)
			if err := l.stop(); err != nil {
				return err
			}
		}
	}
	for _, t := range targets {
		*t.served = servedOf(t.rounds)
	}
	return ctx.Err()
}

func (s *serving) measureSwitches(ctx context.Context, res *ServeResult) error {
	if s.Switches == 0 {
		return nil
	}
	l := startLoad(ctx, s.appAt, s.method(), s.Clients)
	began := time.Now()
	for i := range s.Switches {
		s.Tell.Tell("switching releases", float64(i), float64(s.Switches), "switches")
		if err := s.switchTo(ctx, (i+1)%len(s.releases)); err != nil {
			return errors.Join(err, l.stop())
		}
	}
	res.SwitchS = time.Since(began).Seconds() / float64(s.Switches)
	err := l.stop()
	res.Switching = servedOf([]*load{l})
	return err
}

// prepareApp copies the program into its folder, pushes two releases of it, and creates the app.
func (s *serving) prepareApp(ctx context.Context) error {
	if s.Content == "" {
		s.Command = []string{"./program", AnswerCommand}
	}
	if err := os.Mkdir(s.dir, 0o755); err != nil {
		return err
	}
	from, to := cmp.Or(s.Content, s.Self), s.dir
	if s.Content == "" {
		to = filepath.Join(s.dir, "program")
	} else {
		from += "/."
	}
	if out, err := exec.CommandContext(ctx, "cp", "-a", from, to).CombinedOutput(); err != nil {
		return fmt.Errorf("copy the program: %w: %s", err, out)
	}
	for i := range s.releases {
		if err := os.WriteFile(filepath.Join(s.dir, "release"), []byte(strconv.Itoa(i)), 0o644); err != nil {
			return err
		}
		a, err := rig.PushFolder(ctx, s.api, "", s.dir, artifact.Packing{})
		if err != nil {
			return err
		}
		s.releases[i] = a.Digest
	}
	app := starling.App{Name: servedApp, Deploy: starling.DeploySpec{
		Run: s.Command, ListenFDs: s.Given, Drain: starling.Duration(s.Drain), Switch: starling.SwitchMethod(s.Switch),
		Health: &starling.Health{
			HTTP: "http://127.0.0.1:$PORT/", Interval: starling.Duration(100 * time.Millisecond), HealthyAfter: starling.Duration(200 * time.Millisecond),
		},
	}}
	if s.proxied() || app.Deploy.PassesSockets() {
		app.Deploy.ListenAddress = "127.0.0.1"
	}
	return rig.ApplyApp(ctx, s.api, app)
}

// switchTo deploys one of the releases.
func (s *serving) switchTo(ctx context.Context, release int) error {
	_, err := rig.Deploy(ctx, s.api, starling.Submission{App: servedApp, Artifact: s.releases[release]}, 50*time.Millisecond)
	return err
}

func Scenario(env rig.Env) *trial.Scenario {
	c := ServeConfig{Self: env.Self}
	s := trial.New("serve", "Requests to an app, while its releases are switched and beside the same program by itself")
	s.Params.IntVar(&c.Clients, "clients", 8, "clients, each asking again once it is answered; half of them by new connections")
	s.Params.IntVar(&c.Rounds, "rounds", 10, "rounds, of the app and of the program in turns")
	s.Params.DurationVar(&c.Round, "round", 2*time.Second, "`time` of a round")
	s.Params.IntVar(&c.Switches, "switches", 20, "deployments afterwards, between two releases")
	s.Params.DurationVar(&c.Drain, "drain", time.Second, "that a release has to end what it has under way")
	s.Params.StringVar(&c.Content, "content", "", "a `folder` with a program of your own")
	s.Params.StringSliceVar(&c.Command, "command", nil, "its `words`, parted by commas: what serves HTTP at $PORT there")
	s.Params.BoolVar(&c.Given, "listen-fds", false, "give the program its sockets, as sd_listen_fds(3) says")
	s.Params.StringVar(&c.Switch, "switch", "", "the app's switch `method`: proxy, sockets or stop-first; not set by default")
	s.Params.StringSliceVar(&c.Compare, "compare", nil, "`proxies` to measure in front of the same program: haproxy, traefik")
	s.Params.DurationVar(&c.Idle, "idle", 20*time.Second, "`time` without requests before the memory of proxies is read")
	trial.Optional(s.Params, "switch", "compare", "idle")
	rig.StarlingBinary(s, &c.Bin, env)
	s.Metrics = append([]trial.Metric{
		{Name: "throughput_ratio", Unit: "times", Better: trial.Higher, Help: "requests each second, as an app to by itself"},
		{Name: "p99_ratio", Unit: "times", Better: trial.Lower, Help: "of the 99th percentile of a request, likewise"},
		{Name: "switching.requests", Unit: "requests", Help: "while releases are switched"},
		{Name: "switching.failed", Unit: "requests", Better: trial.Lower, Help: "of these that failed; none is sent again"},
		{Name: "switching.again", Unit: "requests", Better: trial.Lower, Help: "of the failed ones whose kept connection was closed before the answer began"},
		{Name: "switch_s", Unit: "s", Help: "of one switch"},
		{Name: "proxy_idle_mb", Unit: "MB", Better: trial.Lower, Help: "resident memory of the idle proxy, with --switch proxy"},
		{Name: "traefik_ratio", Unit: "times", Better: trial.Higher, Help: "requests each second, as an app to behind Traefik"},
		{Name: "traefik_idle_mb", Unit: "MB", Help: "resident memory of the idle Traefik"},
		{Name: "haproxy_ratio", Unit: "times", Better: trial.Higher, Help: "requests each second, as an app to behind HAProxy"},
		{Name: "haproxy_idle_mb", Unit: "MB", Help: "resident memory of the idle HAProxy"},
		{Name: "haproxy_cpu_kept_ratio", Unit: "times", Better: trial.Lower, Help: "CPU per request, Starling to HAProxy, kept connections"},
		{Name: "haproxy_cpu_new_ratio", Unit: "times", Better: trial.Lower, Help: "CPU per request, Starling to HAProxy, new connections"},
	}, rig.Quantiles("switching.ms", "a request while releases are switched")...)
	for _, name := range []string{ownProxy, haproxy, traefik} {
		for _, kind := range []string{"kept", "new"} {
			s.Metrics = append(s.Metrics, trial.Metric{
				Name: "cpu." + name + "." + kind + ".us", Unit: "µs", Help: "CPU per request at 1,000 a second, " + kind + " connections",
			})
		}
	}
	trial.Bind(s, &c, &c.Tell, nil)
	return s
}
