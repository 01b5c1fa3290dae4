package api

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// SubmitConfig measures how soon a submission is acknowledged by an idle region.
type SubmitConfig struct {
	Bin     string        // the starling binary
	Servers int           // 1, 3 or 5, each a process, fsync on
	Count   int           // submissions, one after the other
	Pause   time.Duration // between two, so that the region is idle
	Tell    trial.Progress
}

// SubmitResult is its result.
type SubmitResult struct {
	Servers int          `json:"servers"`
	Count   int          `json:"count"`
	AckMS   rig.Quantile `json:"ack_ms"`
	// AckFollowerMS is the same when a follower is asked, which passes the request on.
	AckFollowerMS rig.Quantile              `json:"ack_follower_ms,omitzero"`
	IdleRSSMB     map[starling.Role]float64 `json:"idle_rss_mb"`

	latencies []rig.Latencies // for the report
}

// idleSettle is how long a world runs before its idle memory is read.
const idleSettle = 10 * time.Second

// maxSubmissions bounds SubmitConfig.Count: each needs an app of its own.
const maxSubmissions = 10_000

// Check refuses what cannot be measured.
func (c *SubmitConfig) Check() error {
	return cmp.Or(trial.Between("--count", c.Count, 1, maxSubmissions), c.size().Check())
}

func (c *SubmitConfig) size() devcluster.Size {
	return devcluster.Size{Regions: 1, Servers: c.Servers, Machines: 1}
}

// Run starts a region, submits, and stops it. Each app gets one submission: the
// measure is of the acknowledgement, not of a queue.
func (c SubmitConfig) Run(ctx context.Context) (*SubmitResult, error) {
	res := &SubmitResult{Servers: c.Servers, Count: c.Count}
	c.Tell.Tell("starting a region", 0, 0, "")
	err := rig.Plan{Bin: c.Bin, Size: c.size(), Tell: c.Tell}.Run(ctx, func(w *rig.Cluster) error {
		var err error
		c.Tell.Tell("idle, for its memory", 0, 0, "")
		if res.IdleRSSMB, err = rig.IdleRSS(ctx, w.World, idleSettle); err != nil {
			return err
		}
		leader, follower, err := leaderAndFollower(ctx, w)
		if err != nil {
			return err
		}
		if res.AckMS, err = c.measure(ctx, leader, "the leader", res); err != nil || follower == nil {
			return err
		}
		res.AckFollowerMS, err = c.measure(ctx, follower, "a follower", res)
		return err
	})
	return res, err
}

func (c SubmitConfig) measure(ctx context.Context, api *client.Client, asked string, res *SubmitResult) (rig.Quantile, error) {
	h := rig.NewLatencies()
	res.latencies = append(res.latencies, rig.Latencies{Title: "acknowledged by " + asked, H: h})
	for i := range c.Count {
		c.Tell.Tell("asking "+asked, float64(i), float64(c.Count), "submissions")
		app := queuedApp(fmt.Sprintf("bench-%d-%d", len(res.latencies), i))
		if err := rig.ApplyApp(ctx, api, app); err != nil {
			return rig.Quantile{}, err
		}
		began := time.Now()
		if _, err := api.Submit(ctx, starling.Submission{App: app.Name, SHA: fmt.Sprintf("%040x", i)}); err != nil {
			return rig.Quantile{}, err
		}
		if err := rig.Record(h, time.Since(began)); err != nil {
			return rig.Quantile{}, err
		}
		if retry.Sleep(ctx, c.Pause) != nil {
			return rig.Quantile{}, ctx.Err()
		}
	}
	return rig.QuantileMS(h), nil
}

// queuedApp returns an app whose deployments wait for a worker.
func queuedApp(name string) starling.App {
	return starling.App{Name: name, Source: starling.SourceSpec{Git: "/nowhere"}, Build: &starling.BuildSpec{Command: []string{"true"}}}
}

// leaderAndFollower returns clients of the leader and of a follower, nil if there is none.
func leaderAndFollower(ctx context.Context, w *rig.Cluster) (leader, follower *client.Client, err error) {
	for _, p := range w.WithRole(starling.RoleServer) {
		c, err := p.Client()
		if err != nil {
			return nil, nil, err
		}
		status, err := c.Leader(ctx)
		if err != nil {
			return nil, nil, err
		}
		if status.Self {
			leader = c
		} else {
			follower = c
		}
	}
	if leader == nil {
		return nil, nil, fmt.Errorf("the region has no leader")
	}
	return leader, follower, nil
}
