// Package load runs a mix of deployments against an existing cluster, or against real processes of which some are broken.
//
// plan.go, faultplan.go, judge.go and result.go are pure. scenario.go has the parameters. driver.go runs the steps, with one
// goroutine for each step in progress and for each of its deployments, and apps.go defines what they deploy. remote.go uses
// an existing cluster. local.go starts one, with the push events of webhook.go, the faults of inject.go and the observations of truth.go.
// With the flags of servingapps.go, package serving uses the local cluster instead.
package load

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/starlingdeploy/starling/bench/load/serving"
	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

type config struct {
	apps, deployments, concurrency int
	rate                           float64
	seed                           uint64
	prefix                         string
	timeout, duration              time.Duration
	log                            *slog.Logger

	addr, token, caCert, targets, git, ref string
	content                                rig.Content

	size             devcluster.Size
	slots            int
	broken, bin, dir string
	brokenShare      float64
	faultTime        time.Duration
	keep             bool

	serves  bool
	churn   string
	serving serving.Config

	servingPercent string
	servingShare   float64
}

// Independent random streams of one seed.
const (
	streamApps = iota
	streamBaseline
	streamSteps
	streamFaults
	streamRegion
)

func (c *config) random(stream uint64) *rand.Rand { return rand.New(rand.NewPCG(c.seed, stream)) }

// Scenario returns the scenario for a starling binary and a directory for temporary files.
func Scenario(bin, temp string, log *slog.Logger) *trial.Scenario {
	c := &config{size: devcluster.Size{Servers: 1, Caches: 2, Workers: 2}, bin: bin, dir: temp, log: log}
	s := trial.New("load", "Load test of an existing cluster, or of a local one with broken nodes")
	s.About = `Deploys a mix of commits, monorepo pushes, bursts, rollbacks and 5% bad releases.

With --addr it creates its own apps on --targets through the public API, and removes them afterwards.
Outcomes are then those that the API reports.

Without --addr it starts real processes, breaks and repairs machines, workers and caches, disconnects
one region for a while, and checks each outcome against the machines' files and processes.
It needs git. Disk and network faults also need root, iproute2 and unshare.

With --serving it runs HTTP apps with the settings of starling init, sends them visitors through a
balancer, and rolls back at random moments. With --churn, machines also reboot, join, return and are
drained. It needs root, iproute2 and unshare, and --timeout defaults to 6m.`
	s.Verifies = true
	c.flags(s.Params)
	c.servingFlags(s.Params)
	s.Metrics = []trial.Metric{
		{Name: "good_shipped", Unit: "commits", Better: trial.Higher, Help: "good commits that reached every working target"},
		{Name: "good", Unit: "commits", Help: "good commits that were submitted"},
		{Name: "bad_succeeded", Unit: "releases", Better: trial.Lower, Help: "bad releases that succeeded or were not reverted"},
		{Name: "unended", Unit: "deployments", Better: trial.Lower, Help: "that did not end within the timeout"},
		{Name: "machines_wrong_at_end", Unit: "machines", Better: trial.Lower, Help: "that run a wrong release after all repairs"},
		{Name: "p95_ratio", Unit: "times", Better: trial.Lower, Help: "p95 of good commits over that without faults"},
		{Name: "latency_s.*.p95", Unit: "s", Better: trial.Lower, Help: "from the first attempt to submit until the end"},
		{Name: "phases_s.*.p95", Unit: "s", Better: trial.Lower, Help: "time of good commits in each phase"},
		{Name: "good_reverted", Unit: "releases", Better: trial.Lower, Help: "with --serving: good releases that failed, or that a watch rolled back"},
		{Name: "requests", Unit: "requests", Help: "with --serving: that visitors sent"},
		{Name: "requests_failed_without_cause", Unit: "requests", Better: trial.Lower, Help: "with --serving: that no bad release or injected fault explains"},
		{Name: "page_loads", Unit: "pages", Help: "with --serving: that visitors received, and whose assets they requested"},
		{Name: "pages_broken_without_cause", Unit: "pages", Better: trial.Lower, Help: "with --serving: with a missing or wrong asset that no bad release or injected fault explains"},
		{Name: "max_unavailable_exceeded", Unit: "stops", Better: trial.Lower, Help: "with --serving: that left too many of an app's machines stopped"},
	}
	s.Check = func() error {
		if c.addr != "" || s.Params.Changed("addr") {
			return cmp.Or(refuse(s.Params, "cannot be used with --addr", "regions", "machines", "slots", "broken", "fault-time", "keep", "starling", "serving", "serving-share"),
				c.checkRemote(), c.checkContent(s.Params), c.checkLoad(), c.checkServing(s.Params))
		}
		if s.Hosts = trial.HostsIfPossible; c.serves || s.Params.Changed("serving-share") {
			s.Hosts = trial.HostsNeeded
		}
		return cmp.Or(refuse(s.Params, "needs --addr", "token", "ca-cert", "targets", "git", "ref", "size", "files", "change"), c.checkLocal(), c.checkLoad(), c.checkServing(s.Params))
	}
	s.Limit = func() time.Duration { return 0 } // every stage is bounded, so that a slow run still has a report
	s.Run = func(ctx context.Context, tell trial.Progress) (*trial.Outcome, error) {
		if c.addr != "" {
			return c.runRemote(ctx, tell)
		}
		return c.runLocal(ctx, tell)
	}
	return s
}

func (c *config) flags(p *pflag.FlagSet) {
	p.IntVar(&c.apps, "apps", 16, "apps; a quarter of them share a monorepo")
	p.IntVar(&c.deployments, "deployments", 100, "deployments to measure, after each app's first release")
	p.IntVar(&c.concurrency, "concurrency", 16, "simultaneous commits, pushes and bursts; those older than 30 s do not count")
	p.Float64Var(&c.rate, "rate", 0, "most deployments per second; 0: all within a minute, and at least 1")
	p.Uint64Var(&c.seed, "seed", 1, "seed of the mix and the faults")
	p.StringVar(&c.prefix, "prefix", "load", "apps are named PREFIX-1, PREFIX-2 and so on")
	p.DurationVar(&c.timeout, "timeout", 3*time.Minute, "cancel a deployment after this `time`, and count it as unended; apps of --serving-share are overdue then, and cancelled after twice the time")
	p.DurationVar(&c.duration, "duration", time.Hour, "stop submitting after this `time`, and report")
	p.StringVar(&c.addr, "addr", "", "`URL` of an existing cluster; STARLING_ADDR is ignored")
	p.StringVar(&c.token, "token", "", "with --addr: the API token (default $STARLING_TOKEN)")
	p.StringVar(&c.caCert, "ca-cert", "", "with --addr: the CA's PEM `file` (default $STARLING_CACERT)")
	p.StringVar(&c.targets, "targets", "", "required with --addr: the machines to deploy to, such as 'pool == test'")
	p.StringVar(&c.git, "git", "", "with --addr: build releases in a checkout of this `URL`, instead of pushing artifacts")
	p.StringVar(&c.ref, "ref", "main", "branch or tag of --git")
	trial.BytesVar(p, &c.content.Size, "size", 0, "with --addr: incompressible data in each release")
	p.IntVar(&c.content.Files, "files", 1, "with --size: the number of files that hold it")
	c.content.Change.Share = 0.1
	p.Var(&c.content.Change, "change", "with --size: what each release changes, as a percentage or a size")
	trial.Optional(p, "size", "files", "change")
	p.IntVar(&c.size.Regions, "regions", 2, "regions, each with a server, two caches and two workers")
	p.IntVar(&c.size.Machines, "machines", 12, "machines in all regions")
	p.IntVar(&c.slots, "slots", 5, "build slots in each region")
	p.StringVar(&c.broken, "broken", "5%", "`percentage` of machines, workers and caches that are broken at a time; 0%: no faults")
	p.DurationVar(&c.faultTime, "fault-time", 30*time.Second, "mean `time` until a repair, and the region's absence if that is over 20 s")
	p.BoolVar(&c.keep, "keep", false, "keep the logs of the processes and the faults, as after a wrong result")
	p.StringVar(&c.dir, "dir", c.dir, "the `folder` for temporary files")
	p.StringVar(&c.bin, "starling", c.bin, "the starling `binary`")
	trial.Place(p, "dir", "starling", "keep", "ca-cert")
	trial.Secret(p, "token")
}

func refuse(p *pflag.FlagSet, why string, names ...string) error {
	for _, name := range names {
		if f := p.Lookup(name); f.Changed || !trial.IsDefault(f) {
			return starling.Invalidf(name, "%s", why)
		}
	}
	return nil
}

func (c *config) checkLoad() error {
	return cmp.Or(trial.Between("apps", c.apps, 1, 2000), trial.Between("deployments", c.deployments, 1, 100_000), trial.Between("concurrency", c.concurrency, 1, 1000),
		trial.Between("rate", cmp.Or(c.rate, 1), 0.001, 10_000), trial.Between("timeout", c.timeout, time.Second, 24*time.Hour), trial.Between("duration", c.duration, time.Second, 24*time.Hour),
		starling.CheckName("prefix", c.prefix), starling.CheckName("prefix", c.prefix+"-"+strconv.Itoa(c.apps)))
}

func (c *config) checkRemote() error {
	switch {
	case strings.TrimSpace(c.addr) == "":
		return starling.Invalidf("addr", "is empty")
	case strings.TrimSpace(c.targets) == "":
		return starling.Invalidf("targets", "required with --addr: select the machines that may get test apps, such as 'pool == test'")
	case strings.Contains(c.addr, "@"):
		return starling.Invalidf("addr", "must not contain credentials, because results record it")
	case strings.HasPrefix(c.git, "http") && strings.Contains(c.git, "@"):
		return starling.Invalidf("git", "must not contain credentials, because results record it")
	}
	_, err := starling.ParseSelector(c.targets)
	return err
}

func (c *config) checkContent(p *pflag.FlagSet) error {
	size := c.content.Size
	if size == 0 {
		return refuse(p, "needs --size", "files", "change")
	}
	return cmp.Or(trial.Between("size", size, 1, 10<<30), trial.Between("files", int64(c.content.Files), 1, min(size, 190_000)), trial.Between("change", c.content.Change.Bytes, 0, size))
}

func parsePercent(name, text string) (float64, error) {
	number, isPercent := strings.CutSuffix(text, "%")
	percent, err := strconv.ParseFloat(number, 64)
	if err != nil || !isPercent && percent != 0 {
		return 0, starling.Invalidf(name, "%.40q is not a percentage such as 5%%", text)
	}
	return percent, nil
}

func (c *config) checkLocal() error {
	percent, err := parsePercent("broken", c.broken)
	if err != nil {
		return err
	}
	c.brokenShare = percent / 100
	for _, path := range []*string{&c.bin, &c.dir} {
		if *path, err = filepath.Abs(*path); err != nil {
			return err
		}
	}
	return cmp.Or(trial.Between("broken", percent, 0, 50), trial.Between("machines", c.size.Machines, 1, 200), trial.Between("slots", c.slots, 2, 128),
		trial.Between("fault-time", c.faultTime, time.Second, time.Hour), c.size.Check())
}
