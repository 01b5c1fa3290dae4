package image

import (
	"context"
	_ "embed" // for dockerfileScript
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/rig/lab"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/config/appfile"
	"github.com/starlingdeploy/starling/pkg/starling"
)

//go:embed dockerfile.sh
var dockerfileScript string

// dockerfileApp has the settings that init writes, with default time limits and a fixed port.
const dockerfileApp = `app "bench" {
  source { git = %q }
  build { dockerfile = "Dockerfile" }
  deploy {
    port     = 8080
    switch   = "proxy"
    container { port = 8080 }
    proxy { protocol = "http" }
    health { tcp = "127.0.0.1:$PORT" }
  }
}`

const (
	lineURL     = "http://127.0.0.1:8080/healthz"
	lineTimeout = 10 * time.Minute
)

// dockerfileSteps returns the instructions of a shape, or "". As with a package manager, installed files get the current time.
func dockerfileSteps(shape string) string {
	const source, install = "COPY . .\n", "RUN mkdir /packages && tar -xmf /packages.tar -C /packages\n"
	return map[string]string{"rebuilt": source + install, "ordered": install + source}[shape]
}

type dockerfileConfig struct {
	imageConfig
	shapes, files string
	rounds        int
}

type dockerfileResult struct {
	Shapes     map[string]*lineComparison `json:"shapes"`
	LoadBefore float64                    `json:"load_before"`
	Computer   trial.Computer             `json:"computer"`
}

type lineComparison struct {
	Starling  lineCosts `json:"starling"`
	Unchecked lineCosts `json:"unchecked"` // Starling in one wave without waiting, like podman
	Podman    lineCosts `json:"podman"`
}

// lineCosts has the medians of one side's rounds.
type lineCosts struct {
	Seconds      float64     `json:"seconds"`
	MachineBytes float64     `json:"machine_bytes"`
	TimeRatio    float64     `json:"time_ratio"` // to podman's
	BytesRatio   float64     `json:"bytes_ratio"`
	Rounds       []lineRound `json:"rounds"`
}

type lineRound struct {
	Seconds      float64          `json:"seconds"`
	MachineBytes int64            `json:"machine_bytes"`
	Load         float64          `json:"load"`
	Timings      starling.Timings `json:"timings"` // for podman only the build, which includes the push
}

func (c *lineCosts) summarize(podman *lineCosts) {
	var seconds, bytes []float64
	for _, r := range c.Rounds {
		seconds, bytes = append(seconds, r.Seconds), append(bytes, float64(r.MachineBytes))
	}
	c.Seconds, c.MachineBytes = rig.Median(seconds), rig.Median(bytes)
	c.TimeRatio, c.BytesRatio = c.Seconds/podman.Seconds, c.MachineBytes/podman.MachineBytes
}

// loadAverage returns 0 if the system does not report it.
func loadAverage() float64 {
	if proc, err := procfs.NewDefaultFS(); err == nil {
		if load, err := proc.LoadAvg(); err == nil {
			return load.Load1
		}
	}
	return 0
}

// dockerfileRun gives the second half of the stand's machines to podman, so that its bytes include no gossip.
type dockerfileRun struct {
	*imageRun
	api     *client.Client
	commits int
}

func (c *dockerfileConfig) compare(ctx context.Context, shape string) (*lineComparison, error) {
	res := &lineComparison{}
	return res, c.withRegistry(ctx, 2*c.machines, 0, func(images *imageRun) (err error) {
		r := &dockerfileRun{imageRun: images}
		defer func() { err = errors.Join(err, r.step(context.WithoutCancel(ctx), r.Coordinator(), "unmount")) }()
		if err := r.step(ctx, r.Coordinator(), "prepare", c.files, dockerfileSteps(shape)); err != nil {
			return err
		}
		return r.inCluster(ctx, func(w *rig.Cluster) error {
			r.api = w.API
			return errors.Join(r.alternate(ctx, c.rounds, res), r.onPodmanMachines(context.WithoutCancel(ctx), "remove"))
		})
	})
}

// alternate fills both sides' caches, limits the links, and measures the sides in turn.
func (r *dockerfileRun) alternate(ctx context.Context, rounds int, res *lineComparison) error {
	r.tell.Tell("deploying the first release", 0, 0, "")
	err := errors.Join(r.measureStarling(ctx, false, &lineCosts{}), r.measurePodman(ctx, &lineCosts{}), r.Shape(r.rateMbit))
	for round := 0; round < rounds && err == nil; round++ {
		r.tell.Tell("changing a line", float64(round), float64(rounds), "rounds")
		err = errors.Join(r.measureStarling(ctx, true, &res.Starling), r.measurePodman(ctx, &res.Podman), r.measureStarling(ctx, false, &res.Unchecked))
	}
	if err != nil {
		return err
	}
	for _, side := range []*lineCosts{&res.Podman, &res.Starling, &res.Unchecked} {
		side.summarize(&res.Podman)
	}
	return nil
}

func (r *dockerfileRun) measureStarling(ctx context.Context, checked bool, to *lineCosts) error {
	apps, err := appfile.Parse("starling.hcl", fmt.Appendf(nil, dockerfileApp, filepath.Join(r.work, "repo")))
	if err != nil {
		return err
	}
	if spec := &apps[0].Deploy; !checked {
		spec.Strategy, spec.Health.HealthyAfter = starling.Strategy{Waves: []string{"100%"}}, starling.Duration(time.Millisecond)
	}
	if _, err := r.api.ApplyApp(ctx, apps[0], nil); err != nil {
		return err
	}
	return r.measureLine(ctx, 1+r.Seeds, r.withStarling, to)
}

func (r *dockerfileRun) measurePodman(ctx context.Context, to *lineCosts) error {
	return r.measureLine(ctx, 1+r.Seeds+r.res.Machines, r.withPodman, to)
}

// measureLine commits a line, and deploys it to the machines from firstHost on. Time counts until they serve it, and bytes until deploy returns.
func (r *dockerfileRun) measureLine(ctx context.Context, firstHost int, deploy func(context.Context, *starling.Timings) error, to *lineCosts) error {
	r.commits++
	line := fmt.Sprint("version ", r.commits)
	if err := r.step(ctx, r.Coordinator(), "commit", line); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, lineTimeout)
	defer cancel()
	before, err := r.Lab.Counters()
	if err != nil {
		return err
	}
	round, hosts, began := lineRound{Load: loadAverage()}, r.Lab.Hosts()[firstHost:][:r.res.Machines], time.Now()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return deploy(ctx, &round.Timings) })
	for _, h := range hosts {
		for !servesLine(ctx, h, line) {
			if err := retry.Sleep(ctx, rig.SampleEvery); err != nil {
				return errors.Join(g.Wait(), fmt.Errorf("%s does not serve %q", h.Name, line))
			}
		}
	}
	round.Seconds = time.Since(began).Seconds()
	if err := g.Wait(); err != nil {
		return err
	}
	after, err := r.Lab.Counters()
	if err != nil {
		return err
	}
	for i := range hosts {
		round.MachineBytes += after[firstHost+i].InBytes - before[firstHost+i].InBytes
	}
	to.Rounds = append(to.Rounds, round)
	return nil
}

func servesLine(ctx context.Context, h lab.Host, line string) bool {
	body, err := rig.Get(ctx, h, lineURL)
	return err == nil && string(body) == line+"\n"
}

func (r *dockerfileRun) withStarling(ctx context.Context, took *starling.Timings) error {
	d, err := rig.Deploy(ctx, r.api, starling.Submission{App: "bench", Ref: "main"}, rig.SampleEvery)
	if d == nil {
		return err
	}
	if err != nil {
		var log strings.Builder
		_, logErr := r.api.BuildLog(ctx, d.ID, 0, false, &log)
		return errors.Join(fmt.Errorf("%w\n%s", err, &log), logErr)
	}
	*took = d.Timings
	return nil
}

func (r *dockerfileRun) withPodman(ctx context.Context, took *starling.Timings) error {
	worker, began := r.SeedHosts()[2], time.Now()
	if err := r.step(ctx, worker, "build"); err != nil {
		return err
	}
	took.BuildMS = time.Since(began).Milliseconds()
	return r.onPodmanMachines(ctx, "replace")
}

func (r *dockerfileRun) onPodmanMachines(ctx context.Context, step string) error {
	var g errgroup.Group
	for i, h := range r.MachineHosts()[r.res.Machines:] {
		g.Go(func() error { return r.step(ctx, h, step, strconv.Itoa(i)) })
	}
	return g.Wait()
}

// step runs a function of dockerfile.sh on a host. Host.Command would hide each step's mounts from the next.
func (r *dockerfileRun) step(ctx context.Context, h lab.Host, words ...string) error {
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-c", dockerfileScript, "sh"}, words...)...)
	cmd.Env = append(os.Environ(), "WORK="+r.work, "REGISTRY="+r.registry)
	return h.Do(func() error {
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", words[0], err, out)
		}
		return nil
	})
}

func DockerfileScenario(env rig.Env) *trial.Scenario {
	var c dockerfileConfig
	s := trial.New("dockerfile", "One changed line in a Dockerfile app, beside buildah, a registry and podman")
	s.About = `Both sides are timed from the commit until every machine serves the line. In the shape rebuilt, the Dockerfile
installs thousands of files after COPY, and in the shape ordered before it. It needs git, buildah, docker-registry,
podman, runc, slirp4netns, pgrep and a static busybox.`
	s.Hosts = trial.HostsNeeded
	p := s.Params
	p.StringVar(&c.shapes, "shapes", "rebuilt,ordered", "`names` of the Dockerfiles to measure, separated by commas")
	p.IntVar(&c.machines, "machines", 8, "machines of each side")
	p.IntVar(&c.rateMbit, "rate", 200, "`Mbit/s` of each link, including the registry's; 0: unshaped")
	p.IntVar(&c.rounds, "rounds", 3, "changes of which the median is reported")
	p.StringVar(&c.files, "files", "", "`folder` whose files the Dockerfile installs; empty: src/cmd of the Go installation")
	trial.Place(p, "files")
	rig.Folder(s, &c.dir, env.Temp)
	rig.StarlingBinary(s, &c.bin, env)
	s.Metrics = []trial.Metric{
		{Name: "shapes.*.starling.seconds", Unit: "s", Better: trial.Lower, Help: "until all machines serve the line"},
		{Name: "shapes.*.podman.seconds", Unit: "s", Help: "the same"},
		{Name: "shapes.*.starling.time_ratio", Unit: "times", Better: trial.Lower, Help: "Starling's time divided by podman's"},
		{Name: "shapes.*.unchecked.seconds", Unit: "s", Better: trial.Lower, Help: "of Starling in one wave, without a health window or traffic analysis"},
		{Name: "shapes.*.unchecked.time_ratio", Unit: "times", Better: trial.Lower, Help: "that time divided by podman's"},
		{Name: "shapes.*.starling.machine_bytes", Unit: "B", Better: trial.Lower, Help: "that all machines received, with headers and gossip"},
		{Name: "shapes.*.podman.machine_bytes", Unit: "B", Help: "that all machines received, with headers"},
		{Name: "shapes.*.starling.bytes_ratio", Unit: "times", Better: trial.Lower, Help: "Starling's bytes divided by podman's"},
		{Name: "load_before", Unit: "tasks", Help: "the computer's load average over the minute before the run"},
	}
	s.Check = func() error {
		for shape := range strings.SplitSeq(c.shapes, ",") {
			if dockerfileSteps(shape) == "" {
				return starling.Invalidf("--shapes", "%.40q is neither rebuilt nor ordered", shape)
			}
		}
		if c.machines < 1 || c.rounds < 1 || c.rateMbit < 0 {
			return starling.Invalidf("--machines", "needs at least 1 machine, 1 round, and a rate that is not negative")
		}
		return rig.MakeAbsolute(&c.dir)
	}
	s.Run = func(ctx context.Context, tell trial.Progress) (_ *trial.Outcome, err error) {
		c.tell = tell
		res := &dockerfileResult{Shapes: map[string]*lineComparison{}, LoadBefore: loadAverage(), Computer: trial.ThisComputer()}
		for shape := range strings.SplitSeq(c.shapes, ",") {
			if res.Shapes[shape], err = c.compare(ctx, shape); err != nil {
				return nil, fmt.Errorf("shape %s: %w", shape, err)
			}
		}
		return &trial.Outcome{Result: res}, nil
	}
	return s
}
