// Package fullcell runs a whole cell of production agents in one process, with servers and caches, on virtual time.
//
// scenario.go has the parameters, and child.go starts the process that measures. cluster.go and host.go run the agents.
// steps.go, faults.go and broken.go are what happens to them. truth.go checks them against what the benchmark itself knows.
package fullcell

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// config is passed to the child process as JSON.
type config struct {
	Machines, RateMbit, Apps int
	Bytes                    int64
	Latency, FaultFor        time.Duration
	Loss, Broken             float64
	Steps                    []string
	Seed                     uint64
	Dir, Logs                string
	SmallChunks              bool
}

// Scenario returns the scenario for this program's path and a directory for temporary files.
func Scenario(self, temp string) *trial.Scenario {
	var c config
	var loss string
	s := trial.New("cell", "A whole cell of real agents in one process, on virtual time")
	s.About = `Runs three servers, a cache and the machines with their production code, including Serf, QUIC and TLS.
The network is in memory, computing takes no time, syncs to disk are skipped, and releases start no process.
The cell always starts and gets a first deployment. --steps adds any of these, or all:
` + strings.Join(stepNames(), ", ") + `.
With --broken, machines break as the first deployment is submitted. They are repaired after the leading steps update and rollback.
Each machine needs disk space for the artifact. A wrong result fails the run; a missed target is reported.`
	s.Verifies = true
	p := s.Params
	p.IntVar(&c.Machines, "machines", 150, "machines, 4 to 1,500")
	trial.BytesVar(p, &c.Bytes, "bytes", 20_000_000, "of the first deployment's artifact")
	p.BoolVar(&c.SmallChunks, "small-chunks", true, "cut an artifact of up to 128 MiB as builds and pushes do")
	trial.PercentVar(p, &c.Broken, "broken", 0, "share of the machines that have a bad disk or a slow link, hang or are dead, up to 10%")
	p.IntVar(&c.RateMbit, "rate", 100, "`Mbit/s` of each link; 0: unshaped")
	p.DurationVar(&c.Latency, "latency", 500*time.Microsecond, "one-way `time` between hosts, up to 100ms; packets are delivered once a millisecond")
	p.StringVar(&loss, "loss", "0%", "`share` of the UDP packets that are lost, up to 20%")
	p.StringSliceVar(&c.Steps, "steps", nil, "`names` of the steps after the first deployment, each once, or all")
	p.IntVar(&c.Apps, "apps", 20, "apps that the step apps deploys at once")
	p.DurationVar(&c.FaultFor, "fault-for", 40*time.Second, "`time` for which a fault lasts")
	p.Uint64Var(&c.Seed, "seed", 1, "of contents and lost packets; the agents have their own randomness")
	p.StringVar(&c.Dir, "dir", temp, "the `folder` where the data goes")
	p.StringVar(&c.Logs, "logs", "", "a `folder` for the agents' log and for profiles")
	limit := p.Duration("duration", 3*time.Hour, "give up after this real `time`")
	trial.Place(p, "dir", "logs")
	trial.Optional(p, "broken")
	s.Metrics = metrics()
	s.Limit = func() time.Duration { return *limit }
	s.Check = func() (err error) {
		if c.Loss, err = starling.ParsePercent(loss); err != nil || c.Loss > maxLoss {
			return starling.Invalidf("--loss", "%.40q is not between 0%% and %g%%", loss, 100*maxLoss)
		}
		return c.check()
	}
	s.Run = func(ctx context.Context, tell trial.Progress) (*trial.Outcome, error) {
		res, err := c.runChild(ctx, self, tell)
		if err != nil {
			return nil, err
		}
		out := &trial.Outcome{Result: res, Missed: res.Missed, Broken: c.simulate(res)}
		if res.Error != "" {
			out.Broken = errors.New(res.Error)
		} else if res.FalseFailures > 0 {
			out.Broken = fmt.Errorf("%d live machines were declared failed", res.FalseFailures)
		}
		return out, nil
	}
	return s
}

const (
	maxLoss     = 0.2
	maxBroken   = 0.1     // beyond that, deployments fail by design
	maxRateMbit = 100_000 // also that of unshaped links
	minMachines = 4       // one more than the relays
)

func (c *config) check() error {
	if slices.Equal(c.Steps, []string{"all"}) {
		c.Steps = stepNames()
	}
	for i, name := range c.Steps {
		if !slices.Contains(stepNames(), name) || slices.Contains(c.Steps[:i], name) {
			return starling.Invalidf("--steps", "%.40q is unknown or repeated: use all, or some of %s", name, strings.Join(stepNames(), ", "))
		}
	}
	return cmp.Or(
		trial.Between("--broken", 100*c.Broken, 0, 100*maxBroken),
		trial.Between("--machines", c.Machines, minMachines, starling.MaxCellMachines), trial.Between("--bytes", c.Bytes, 1, 10_000_000_000),
		trial.Between("--rate", c.RateMbit, 0, maxRateMbit), trial.Between("--latency", c.Latency, 0, 100*time.Millisecond),
		trial.Between("--apps", c.Apps, 1, 100), trial.Between("--fault-for", c.FaultFor, time.Second, 2*time.Hour))
}

func (c *config) bitsPerSecond() int64 { return 1e6 * int64(cmp.Or(c.RateMbit, maxRateMbit)) }
