package api

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// The usual load: the busiest hour of 5,000 deployments a day, and 1,000 engineers who each read three times a minute.
const (
	usualSubmissionsPerSecond = 495.0 / 3600
	usualReadsPerSecond       = 50

	runawayEngineers = 50   // tokens and apps that the load is spread over
	runawayMaxOpen   = 1024 // concurrent requests of one kind; time spent queueing counts as latency

	runawayBurst = 25 * time.Second // in which the script uses up the default burst
)

// RunawayConfig configures a benchmark of how one script that floods the API affects other callers.
type RunawayConfig struct {
	Bin   string        // the starling binary
	Load  int           // multiple of the usual load
	Loops int           // the script's concurrent loops: half submit, half list deployments
	Phase time.Duration // length of each phase except the burst
	Tell  trial.Progress
}

// RunawayResult is the result of RunawayConfig.Run, with the default rate limits (On) and without limits (Off).
type RunawayResult struct {
	OnQuiet    RunawayPhase `json:"on_quiet"`
	OnBurst    RunawayPhase `json:"on_burst"` // the script begins, and uses up its burst
	OnRunaway  RunawayPhase `json:"on_runaway"`
	OffQuiet   RunawayPhase `json:"off_quiet"`
	OffRunaway RunawayPhase `json:"off_runaway"`
}

// RunawayPhase holds the other callers' latencies, measured from when each request was due, and the script's throughput.
type RunawayPhase struct {
	ReadMS     rig.Quantile `json:"read_ms"`
	SubmitMS   rig.Quantile `json:"submit_ms"`
	ScriptPerS float64      `json:"script_per_s"`
}

// Check validates the configuration.
func (c *RunawayConfig) Check() error {
	return cmp.Or(
		trial.Between("--load", c.Load, 1, 100),
		trial.Between("--loops", c.Loops, 2, 1024),
		trial.Between("--phase", c.Phase, time.Second, 10*time.Minute),
	)
}

// Run starts three servers that require tokens, measures, and stops them. It fails if any caller but the script is refused.
func (c RunawayConfig) Run(ctx context.Context) (_ *RunawayResult, err error) {
	w, err := rig.Plan{Bin: c.Bin, Size: devcluster.Size{Regions: 1, Servers: 3}}.New()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	o := &apiCallers{w: w, http: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 2 * runawayMaxOpen}}}
	defer o.http.CloseIdleConnections()
	if err := o.open(ctx); err != nil {
		return nil, err
	}
	res := &RunawayResult{}
	phases := []struct {
		to    *RunawayPhase
		loops int
		span  time.Duration
	}{
		{&res.OnQuiet, 0, c.Phase}, {&res.OnBurst, c.Loops, runawayBurst}, {&res.OnRunaway, c.Loops, c.Phase},
		{&res.OffQuiet, 0, c.Phase}, {&res.OffRunaway, c.Loops, c.Phase},
	}
	for i, p := range phases {
		c.Tell.Tell("measuring", float64(i), float64(len(phases)), "phases")
		if p.to == &res.OffQuiet {
			if err := o.liftLimits(ctx, c.Bin); err != nil {
				return nil, err
			}
		}
		if *p.to, err = c.measure(ctx, o, p.loops, p.span); err != nil {
			return nil, err
		}
	}
	return res, nil
}

func (c RunawayConfig) measure(ctx context.Context, o *apiCallers, loops int, span time.Duration) (p RunawayPhase, err error) {
	g, ctx := errgroup.WithContext(ctx)
	began := time.Now()
	var served atomic.Int64
	for i := range loops {
		g.Go(func() error {
			for time.Since(began) < span {
				if err := o.ask(ctx, runawayEngineers, i%2 == 0); err == nil {
					served.Add(1)
				} else if !errors.Is(err, errLimited) { // the script ignores rate limiting
					return err
				}
			}
			return nil
		})
	}
	g.Go(func() (err error) {
		p.ReadMS, err = o.work(ctx, span, float64(c.Load)*usualReadsPerSecond, false)
		return err
	})
	g.Go(func() (err error) {
		p.SubmitMS, err = o.work(ctx, span, float64(c.Load)*usualSubmissionsPerSecond, true)
		return err
	})
	err = g.Wait()
	p.ScriptPerS = float64(served.Load()) / span.Seconds()
	return p, err
}

// apiCallers simulates engineers who share one IP address. Each has a token, an app and a server to call. The last one runs
// the script.
type apiCallers struct {
	w       *rig.Cluster
	http    *http.Client
	tokens  []string
	commits atomic.Int64
}

var errLimited = errors.New("refused for its rate")

func (o *apiCallers) editFiles(from, to string) error {
	for _, p := range o.w.Procs {
		b, err := os.ReadFile(p.Config)
		if err != nil {
			return err
		}
		if err := os.WriteFile(p.Config, bytes.Replace(b, []byte(from), []byte(to), 1), 0o600); err != nil {
			return err
		}
	}
	return nil
}

func (o *apiCallers) open(ctx context.Context) error {
	if err := o.editFiles("acl = false", "acl = true"); err != nil {
		return err
	}
	if err := o.w.World.Start(); err != nil { // Cluster.Start has no token to ask whether the servers are ready
		return err
	}
	var first *starling.IssuedToken
	err := retry.For(ctx, time.Minute, func(ctx context.Context) error {
		leader, _, err := leaderAndFollower(ctx, o.w)
		if err == nil {
			first, err = leader.BootstrapToken(ctx)
		}
		return err
	})
	if err != nil {
		return err
	}
	api, err := client.New(client.Config{Addr: "http://" + o.w.Procs[0].HTTP, Token: first.Secret, HTTP: o.http})
	if err != nil {
		return err
	}
	for i := range runawayEngineers + 1 {
		app := queuedApp(fmt.Sprint("app-", i))
		app.Deploy.Strategy.Queue = starling.QueueLatest
		token, err := api.CreateToken(ctx, starling.NewToken{Name: fmt.Sprint("engineer-", i), Role: starling.ACLDeployer})
		if err != nil {
			return err
		}
		o.tokens = append(o.tokens, token.Secret)
		if _, err := api.ApplyApp(ctx, app, nil); err != nil {
			return err
		}
	}
	for i := range o.tokens { // so that there is something to read, and every server knows them
		if err := retry.For(ctx, time.Minute, func(ctx context.Context) error { return o.ask(ctx, i, true) }); err != nil {
			return err
		}
	}
	return nil
}

func (o *apiCallers) liftLimits(ctx context.Context, bin string) error {
	if err := o.editFiles("server {", "server {\n  rate_limits {\n    reads = 0\n    changes = 0\n    open = 0\n  }"); err != nil {
		return err
	}
	for _, p := range o.w.Procs {
		if out, err := exec.CommandContext(ctx, bin, "agent", "reload", "--config", p.Config).CombinedOutput(); err != nil {
			return fmt.Errorf("reload %s: %w: %s", p.Name, err, out)
		}
	}
	return nil
}

// work sends the engineers' requests round-robin at a fixed rate (open loop), and returns their latencies.
func (o *apiCallers) work(ctx context.Context, span time.Duration, perSecond float64, submit bool) (rig.Quantile, error) {
	var mu sync.Mutex
	h, began := rig.NewLatencies(), time.Now()
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(runawayMaxOpen)
	for i := range max(1, int(span.Seconds()*perSecond)) {
		due := began.Add(time.Duration(float64(i) / perSecond * float64(time.Second)))
		if err := retry.Sleep(ctx, time.Until(due)); err != nil {
			return rig.Quantile{}, errors.Join(g.Wait(), err)
		}
		g.Go(func() error {
			if err := o.ask(ctx, i%runawayEngineers, submit); err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			return rig.Record(h, time.Since(due))
		})
	}
	err := g.Wait()
	return rig.QuantileMS(h), err
}

// ask submits a commit of an engineer's app, or lists its deployments. It avoids package client, which would hide rate
// limiting by retrying.
func (o *apiCallers) ask(ctx context.Context, engineer int, submit bool) error {
	method, query, body := http.MethodGet, fmt.Sprintf("?app=app-%d&limit=20", engineer), ""
	if submit {
		method, query, body = http.MethodPost, "", fmt.Sprintf(`{"app":"app-%d","sha":"%040x"}`, engineer, o.commits.Add(1))
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+o.w.Procs[engineer%len(o.w.Procs)].HTTP+"/v1/deployments"+query, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+o.tokens[engineer])
	res, err := o.http.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	_, err = io.Copy(io.Discard, res.Body)
	switch {
	case res.StatusCode == http.StatusTooManyRequests:
		return fmt.Errorf("engineer %d: %w", engineer, errLimited)
	case res.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("engineer %d: %s /v1/deployments: %s", engineer, method, res.Status)
	}
	return err
}

func RunawayScenario(env rig.Env) *trial.Scenario {
	var c RunawayConfig
	s := trial.New("runaway", "What one runaway script costs other callers, with rate limits and without")
	s.Params.IntVar(&c.Load, "load", 10, "of the others, in times the usual: 50 reads a second and 495 submissions an hour")
	s.Params.IntVar(&c.Loops, "loops", 64, "requests that the script has under way")
	s.Params.DurationVar(&c.Phase, "phase", 10*time.Second, "length of each phase but that of the script's burst")
	rig.StarlingBinary(s, &c.Bin, env)
	for _, p := range []struct{ name, when string }{
		{"on_quiet", "with limits, no script"}, {"on_burst", "with limits, as the script begins"}, {"on_runaway", "with limits, as it goes on"},
		{"off_quiet", "without limits, no script"}, {"off_runaway", "without limits, beside the script"},
	} {
		s.Metrics = slices.Concat(s.Metrics, rig.Quantiles(p.name+".read_ms", "others' reads "+p.when), rig.Quantiles(p.name+".submit_ms", "others' submissions "+p.when))
		s.Metrics = append(s.Metrics, trial.Metric{Name: p.name + ".script_per_s", Unit: "1/s", Help: "requests of the script that were served " + p.when})
	}
	trial.Bind(s, &c, &c.Tell, nil)
	return s
}
