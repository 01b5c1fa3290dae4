package chaos

import (
	"context"
	"crypto/sha3"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds of the load.
const (
	submitWithin   = 20 * time.Second // one try
	minRetry       = 50 * time.Millisecond
	maxRetry       = time.Second
	loadEvery      = time.Second // a region's submissions beside those that are struck
	maxOpenLoad    = 40          // deployments under way, over all regions, at which the load waits
	appsPerLoad    = 3
	appsPerLane    = 3
	contentBytes   = 96 << 10
	deployDeadline = 60 * time.Second
	buildTimeout   = 30 * time.Second
	cancelShare    = 0.1  // of the load
	twinShare      = 0.15 // of the load goes to two servers at once, with one key
)

// customers submit deployments and keep the account. Safe for concurrent use.
type customers struct {
	stage  *stage
	ledger *ledger
	repo   *rig.Repository

	pushes atomic.Int64

	errors atomic.Int64 // tries that were answered with an error of the server
	broken atomic.Int64 // tries without an answer: the server was gone or did not answer in time
}

// app is one to deploy: built from the repository, or of pushed artifacts.
func (c *customers) app(name, home string, built, runs bool) starling.App {
	a := starling.App{Name: name, Home: home, Deploy: starling.DeploySpec{
		Targets: "role == web", Deadline: starling.Duration(deployDeadline), Keep: 2,
		Strategy: starling.Strategy{Waves: []string{"50%", "100%"}, Bake: starling.Duration(200 * time.Millisecond), MaxFailed: "50%", AutoRevert: true},
	}}
	if built {
		a.Source.Git = c.repo.Dir
		a.Build = &starling.BuildSpec{Command: []string{"sh", "-c", "sleep 0.5; mkdir out && cp VERSION out/"}, Output: "out", Timeout: starling.Duration(buildTimeout)}
	}
	if runs {
		a.Deploy.Run = []string{"sleep", "1000000"}
		a.Deploy.Strategy.Disabled = []starling.Protection{starling.ProtectionWatch} // the checks know only the customers' deployments
		a.Deploy.Health = &starling.Health{Exec: []string{"test", "-f", "VERSION"}, Interval: starling.Duration(200 * time.Millisecond),
			HealthyAfter: starling.Duration(400 * time.Millisecond), Deadline: starling.Duration(20 * time.Second)}
	}
	a.SetDefaults()
	return a
}

// again calls f with servers of a region ("": of any) in random order until one has
// answered with success or with an error that no retry mends, or ctx ends.
func (c *customers) again(ctx context.Context, region string, random *rand.Rand, f func(context.Context, *client.Client) error) error {
	servers := c.stage.In(region, starling.RoleServer)
	return rig.Retry{MinPause: minRetry, MaxPause: maxRetry, Timeout: submitWithin}.WhileUnavailable(ctx, func(trying context.Context) error {
		err := f(trying, c.stage.apis[servers[random.IntN(len(servers))]])
		switch answered, ok := errors.AsType[*client.Error](err); {
		case err == nil, ctx.Err() != nil, ok && answered.Status < 500:
		case ok:
			c.errors.Add(1)
			c.stage.log.Info("answered with an error", "status", answered.Status, "detail", answered.Detail)
			return errors.Join(starling.ErrUnavailable, err)
		case trying.Err() != nil || errors.Is(err, starling.ErrUnavailable):
			c.broken.Add(1)
		}
		return err
	})
}

// submit asks for a deployment until it is acknowledged or refused. twin: two servers are
// asked at once. It returns the deployment's ID, "" if there is none.
func (c *customers) submit(ctx context.Context, sub starling.Submission, twin bool, random *rand.Rand) string {
	sub.IdempotencyKey = fmt.Sprintf("%s-%016x", sub.App, random.Uint64())
	c.ledger.submit(sub.IdempotencyKey, sub.App, deployDeadline, time.Now())
	var asked sync.WaitGroup
	ids := make([]string, 1, 2)
	if twin {
		ids = ids[:2]
	}
	for i := range ids {
		own := rand.New(rand.NewPCG(random.Uint64(), random.Uint64()))
		asked.Go(func() {
			err := c.again(ctx, "", own, func(ctx context.Context, api *client.Client) error {
				d, err := api.Submit(ctx, sub)
				if err != nil {
					return err
				}
				ids[i] = d.ID
				c.ledger.acknowledge(sub.IdempotencyKey, d.ID, time.Now())
				return nil
			})
			if err != nil && ctx.Err() == nil {
				c.ledger.refuse(sub.IdempotencyKey, err.Error())
			}
		})
	}
	asked.Wait()
	return ids[0]
}

// order is what a submission asks for: a commit to build, or random content that is pushed to a region.
func (c *customers) order(ctx context.Context, app, region string, built bool, random *rand.Rand) (sub starling.Submission, err error) {
	files, repo := rig.Files{"VERSION": fmt.Sprintln(c.pushes.Add(1))}, c.repo
	if !built {
		files["blob"], repo = string(sha3.SumSHAKE128(fmt.Append(nil, random.Uint64()), contentBytes)), nil
	}
	err = c.again(ctx, region, random, func(ctx context.Context, api *client.Client) (err error) {
		sub, err = c.stage.Release(ctx, api, app, repo, files)
		return err
	})
	return sub, err
}

// load submits to a region's apps, one after the other, until ctx ends. What is under way
// then goes on under until.
func (c *customers) load(ctx, until context.Context, region string, random *rand.Rand) error {
	var open sync.WaitGroup
	defer open.Wait()
	for i := 0; retry.Sleep(ctx, loadEvery/2+time.Duration(random.Int64N(int64(loadEvery)))) == nil; i++ {
		if c.ledger.open() >= maxOpenLoad {
			continue
		}
		sub, err := c.order(ctx, loadApp(region, i%appsPerLoad), region, false, random)
		if err != nil {
			if ctx.Err() != nil {
				break
			}
			return fmt.Errorf("push an artifact: %w", err)
		}
		own := rand.New(rand.NewPCG(random.Uint64(), random.Uint64()))
		twin, cancel := random.Float64() < twinShare, random.Float64() < cancelShare
		open.Go(func() {
			id := c.submit(until, sub, twin, own)
			if id != "" && cancel {
				c.cancel(until, id, own)
			}
		})
	}
	return ctx.Err()
}

// cancel cancels a deployment. An answer of success binds; that of a lost answer is not known.
func (c *customers) cancel(ctx context.Context, id string, random *rand.Rand) {
	servers := c.stage.WithRole(starling.RoleServer)
	trying, stop := context.WithTimeout(ctx, submitWithin)
	defer stop()
	if _, err := c.stage.apis[servers[random.IntN(len(servers))]].Act(trying, id, starling.ActionCancel); err == nil {
		c.ledger.cancel(id)
	}
}

func loadApp(region string, i int) string { return fmt.Sprintf("load-%s-%d", region, i) }
