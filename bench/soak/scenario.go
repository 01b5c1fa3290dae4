// Package soak runs thousands of deployments through real processes on small disks, and measures what grows.
//
// scenario.go has the parameters, run.go the cluster and the rounds, app.go the deployments and their checks,
// fill.go what precedes them, and result.go the measurements. During a round, each app has one goroutine.
package soak

import (
	"context"
	"path/filepath"
	"time"

	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

type config struct {
	bin, dir                   string
	deployments, apps, history int
	size                       devcluster.Size
	fill, judge, keep          bool
}

// Scenario returns the scenario for a starling binary and a directory for temporary files.
func Scenario(bin, temp string) *trial.Scenario {
	c := config{size: devcluster.Size{Regions: 1, Caches: 1, Workers: 1}}
	s := trial.New("soak", "Growth of memory, disk use and time over thousands of deployments")
	s.About = `Deploys every app once per round to real processes on small tmpfs disks, with failures, rollbacks
and deletions, and checks each outcome against the machines' files. Fails if a mean of the last fifth
of the run exceeds 1.1 times that of the second fifth. Needs root, iproute2, git and bubblewrap.`
	s.Hosts = trial.HostsNeeded
	s.Verifies = true
	p := s.Params
	p.IntVar(&c.deployments, "deployments", 5000, "deployments in all: a multiple of five times the apps")
	p.IntVar(&c.apps, "apps", 20, "apps: one in ten is built from git, and two run a process")
	p.IntVar(&c.size.Servers, "servers", 1, "servers: 1, 3 or 5")
	p.IntVar(&c.size.Machines, "machines", 2, "machines")
	p.IntVar(&c.history, "history", 500, "server.history.keep; 0: the default, which 5,000 deployments do not reach")
	p.BoolVar(&c.fill, "fill-artifacts", false, "first fill the table of artifact records, which otherwise grows throughout the run")
	p.BoolVar(&c.judge, "judge", true, "fail on growth, and not only on wrong outcomes")
	p.BoolVar(&c.keep, "keep", false, "keep the processes' logs, as is done after a wrong outcome")
	p.StringVar(&c.dir, "dir", temp, "the `folder` where the data goes")
	p.StringVar(&c.bin, "starling", bin, "the starling `binary`")
	trial.Place(p, "dir", "starling", "keep")
	trial.Optional(p, "fill-artifacts")
	s.Metrics = []trial.Metric{
		{Name: "series.*.ratio", Unit: "times", Better: trial.Lower, Help: "mean of the last fifth over that of the second"},
		{Name: "checked.*", Unit: "deployments", Help: "whose outcome matched the machines' files"},
	}
	s.Check = c.check
	s.Limit = func() time.Duration { return 0 } // each round has a timeout
	s.Run = func(ctx context.Context, tell trial.Progress) (*trial.Outcome, error) {
		res, err := c.run(ctx, tell)
		if err != nil {
			return nil, err
		}
		return res.outcome(c.judge), nil
	}
	return s
}

func (c *config) check() (err error) {
	switch {
	case c.apps < 1 || c.apps > maxApps:
		return starling.Invalidf("apps", "%d is not between 1 and %d, which the disks are sized for", c.apps, maxApps)
	case c.deployments < 1 || c.deployments%(windows*c.apps) != 0:
		return starling.Invalidf("deployments", "%d is not a positive multiple of %d", c.deployments, windows*c.apps)
	case c.size.Machines < 1:
		return starling.Invalidf("machines", "at least one is needed")
	case c.history < 0:
		return starling.Invalidf("history", "must not be negative")
	}
	for _, path := range []*string{&c.bin, &c.dir} {
		if *path, err = filepath.Abs(*path); err != nil {
			return err
		}
	}
	c.size.HistoryKeep = c.history
	return c.size.Check()
}
