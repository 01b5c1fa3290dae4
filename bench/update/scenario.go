// Package update measures what a small change to a large release costs, beside rsync.
//
// shapes.go and rewritten.go generate the releases. deploy.go measures Starling, with push.go and gittime.go.
// rsync.go measures rsync over a pipe, and rsync_parallel.go over the network.
package update

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/pkg/starling"
)

type config struct {
	bin, dir, shapes, nodeApp, goApp    string
	rounds, machines, percent, rateMbit int
	rsync, push                         bool
}

// Scenario returns the scenario for a starling binary and a directory for temporary files.
func Scenario(bin, temp string) *trial.Scenario {
	var c config
	s := trial.New("update", "What one changed line in a large release costs, beside rsync")
	s.About = `Commits a release to git and deploys it with keep = 2 and the build command "true". Then it changes
one line, again and again, and compares the machines' files with the source. The shapes are tree
(500 MB in 30,000 files), file (1 GB), node (an Express app with node_modules; see --node-app), go (a rebuilt
binary; needs go) and large (10 GB; needs 50 GB of disk). Needs root, iproute2, git, bubblewrap and rsync.

These shapes rewrite their output in every build, and use default app settings: go-relinked (see --go-app),
jar (16 MB of classes; needs a JDK), node-copied (see --node-app) and large-copied (400 MB).
With these, --push or --rate, rsync -z --link-dest copies from one host to all machines in parallel.`
	s.Hosts = trial.HostsNeeded
	s.Verifies = true
	p := s.Params
	p.StringVar(&c.shapes, "shapes", "tree,file,go", "`names` of the releases to measure, separated by commas")
	p.IntVar(&c.rounds, "rounds", 3, "updates of which the median is reported")
	p.IntVar(&c.machines, "machines", 1, "machines; their figures are means")
	p.IntVar(&c.percent, "percent", 100, "size of the shapes tree, file, large and large-copied")
	p.BoolVar(&c.rsync, "rsync", true, "measure rsync too")
	p.StringVar(&c.dir, "dir", temp, "the `folder` where the data goes")
	p.StringVar(&c.bin, "starling", bin, "the starling `binary`")
	p.StringVar(&c.nodeApp, "node-app", "", "`folder` with the installed node_modules of the shapes node and node-copied")
	p.StringVar(&c.goApp, "go-app", "", "`folder` with the main package of the shape go-relinked; it is not modified")
	p.BoolVar(&c.push, "push", false, "use starling artifact push instead of git and a worker")
	p.IntVar(&c.rateMbit, "rate", 0, "`Mbit/s` of each link; 0: unshaped")
	trial.Place(p, "dir", "starling", "node-app", "go-app")
	trial.Optional(p, "push", "rate")
	s.Metrics = []trial.Metric{
		{Name: "shapes.*.update.wall_s", Unit: "s", Better: trial.Lower, Help: "from the submission or the push until the machines are healthy"},
		{Name: "shapes.*.update.cpu_s", Unit: "s", Better: trial.Lower, Help: "of a machine"},
		{Name: "shapes.*.update.written_bytes", Unit: "B", Better: trial.Lower, Help: "by a machine"},
		{Name: "shapes.*.update.wire_bytes", Unit: "B", Better: trial.Lower, Help: "to and from a machine, with all headers and gossip"},
		{Name: "shapes.*.update.worker_cpu_s", Unit: "s", Better: trial.Lower, Help: "including git"},
		{Name: "shapes.*.update.starling_s", Unit: "s", Better: trial.Lower, Help: "wall_s without git and the build"},
		{Name: "shapes.*.update.sender_cpu_s", Unit: "s", Better: trial.Lower, Help: "of the pusher or worker, without git and the build"},
		{Name: "shapes.*.update.sent_bytes", Unit: "B", Better: trial.Lower, Help: "by the pusher or worker"},
		{Name: "shapes.*.update.received_bytes", Unit: "B", Better: trial.Lower, Help: "by the pusher or worker"},
		{Name: "shapes.*.rsync_parallel.wall_s", Unit: "s", Help: "until rsync has updated the last machine"},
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

func (c *config) check() error {
	for name := range strings.SplitSeq(c.shapes, ",") {
		if (name == "node" || name == "node-copied") && c.nodeApp == "" {
			return starling.Invalidf("node-app", "the shape %s needs it", name)
		}
		if name == "go-relinked" && c.goApp == "" {
			return starling.Invalidf("go-app", "the shape %s needs it", name)
		}
		if _, ok := c.allShapes()[name]; !ok {
			return starling.Invalidf("shapes", "%.40q is not one of %v", name, slices.Sorted(maps.Keys(c.allShapes())))
		}
	}
	if c.rateMbit < 0 {
		return starling.Invalidf("rate", "must not be negative")
	}
	return cmp.Or(
		trial.Between("rounds", c.rounds, 1, 100),
		trial.Between("machines", c.machines, 1, 100),
		trial.Between("percent", c.percent, 1, 100),
		rig.MakeAbsolute(&c.bin, &c.dir),
	)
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
	if err := c.measureStarling(ctx, src, dir, out); err != nil || !c.rsync {
		return err
	}
	tell.Tell("copying "+name+" with rsync", 0, 0, "")
	if src.rewritten || c.push || c.rateMbit > 0 {
		return c.measureParallelRsync(ctx, src, dir, out)
	}
	return c.measureRsync(ctx, src, dir, out)
}
