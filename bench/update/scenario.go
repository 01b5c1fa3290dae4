// Package update measures what a small change to a large release costs, beside rsync.
//
// shapes.go generates the releases, deploy.go measures Starling, and rsync.go measures rsync.
package update

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/pkg/starling"
)

type config struct {
	bin, dir, shapes, nodeApp string
	rounds, machines, percent int
	rsync                     bool
}

// Scenario returns the scenario for a starling binary and a directory for temporary files.
func Scenario(bin, temp string) *trial.Scenario {
	var c config
	s := trial.New("update", "What one changed line in a large release costs, beside rsync")
	s.About = `Commits a release to git and deploys it with keep = 2 and the build command "true". Then it changes
one line, again and again, and compares the machines' files with the source. The shapes are tree
(500 MB in 30,000 files), file (1 GB), node (an Express app with node_modules; see --node-app), go (a rebuilt
binary; needs go) and large (10 GB; needs 50 GB of disk). Needs root, iproute2, git, bubblewrap and rsync.`
	s.Hosts = trial.HostsNeeded
	s.Verifies = true
	p := s.Params
	p.StringVar(&c.shapes, "shapes", "tree,file,go", "`names` of the releases to measure, separated by commas")
	p.IntVar(&c.rounds, "rounds", 3, "updates of which the median is reported")
	p.IntVar(&c.machines, "machines", 1, "machines; their figures are means")
	p.IntVar(&c.percent, "percent", 100, "size of the shapes tree, file and large")
	p.BoolVar(&c.rsync, "rsync", true, "measure rsync too")
	p.StringVar(&c.dir, "dir", temp, "the `folder` where the data goes")
	p.StringVar(&c.bin, "starling", bin, "the starling `binary`")
	p.StringVar(&c.nodeApp, "node-app", "", "`folder` with the installed node_modules of the shape node")
	trial.Place(p, "dir", "starling", "node-app")
	s.Metrics = []trial.Metric{
		{Name: "shapes.*.update.wall_s", Unit: "s", Better: trial.Lower, Help: "from the submission of the commit until the machines are healthy"},
		{Name: "shapes.*.update.cpu_s", Unit: "s", Better: trial.Lower, Help: "of a machine"},
		{Name: "shapes.*.update.written_bytes", Unit: "B", Better: trial.Lower, Help: "by a machine"},
		{Name: "shapes.*.update.wire_bytes", Unit: "B", Better: trial.Lower, Help: "to and from a machine, with all headers and gossip"},
		{Name: "shapes.*.update.worker_cpu_s", Unit: "s", Better: trial.Lower, Help: "including git"},
	}
	s.Check = c.check
	s.Limit = func() time.Duration { return 0 } // each deployment has a deadline
	s.Run = func(ctx context.Context, tell trial.Progress) (*trial.Outcome, error) {
		res := &result{Shapes: map[string]costs{}, Computer: trial.ThisComputer()}
		for name := range strings.SplitSeq(c.shapes, ",") {
			res.Shapes[name] = costs{}
			if err := c.measure(ctx, name, res.Shapes[name], tell); err != nil {
				return nil, fmt.Errorf("shape %s: %w", name, err)
			}
		}
		return &trial.Outcome{Result: res, Notes: []string{res.table()}}, nil
	}
	return s
}

func (c *config) check() (err error) {
	for name := range strings.SplitSeq(c.shapes, ",") {
		if name == "node" && c.nodeApp == "" {
			return starling.Invalidf("node-app", "the shape node needs it")
		}
		if _, ok := c.allShapes()[name]; !ok {
			return starling.Invalidf("shapes", "%.40q is not one of %v", name, slices.Sorted(maps.Keys(c.allShapes())))
		}
	}
	for name, n := range map[string]int{"rounds": c.rounds, "machines": c.machines, "percent": c.percent} {
		if n < 1 || n > 100 {
			return starling.Invalidf(name, "%d is not between 1 and 100", n)
		}
	}
	if c.bin, err = filepath.Abs(c.bin); err == nil {
		c.dir, err = filepath.Abs(c.dir)
	}
	return err
}

func (c *config) measure(ctx context.Context, name string, out costs, tell trial.Progress) (err error) {
	dir, err := os.MkdirTemp(c.dir, "starling-update-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	src := &source{shape: c.allShapes()[name], repo: filepath.Join(dir, "repo"), percent: c.percent}
	tell.Tell("generating "+name, 0, 0, "")
	if err := src.create(ctx); err != nil {
		return err
	}
	tell.Tell("deploying "+name, 0, 0, "")
	if err := c.measureStarling(ctx, src, filepath.Join(dir, "world"), out); err != nil || !c.rsync {
		return err
	}
	tell.Tell("copying "+name+" with rsync", 0, 0, "")
	return c.measureRsync(ctx, src, dir, out)
}
