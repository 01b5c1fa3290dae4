package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// The shape of a fleet with many apps.
const (
	maxFleetApps = 14_000
	fleetPools   = 100 // values of the tag by which apps select machines
	realAgents   = 5   // in their own zone, and so in their own cell
	realZone     = "a" // of a world's machines
	realApps     = 3

	firstReleasesAtOnce = 500
	apiCallsAtOnce      = 16
	outcomeEvery        = 500 * time.Millisecond
)

// FleetApps is what a fleet with many apps adds to its result.
type FleetApps struct {
	Apps     int `json:"apps"`
	InFlight int `json:"in_flight"`

	// For each deployment of an app that the real agents do not run, less the idle cost. The bystander is the median agent,
	// and the speaker the one that used most.
	BystanderCPUMS        float64 `json:"bystander_cpu_ms"`
	BystanderWrittenBytes float64 `json:"bystander_written_bytes"`
	SpeakerCPUMS          float64 `json:"speaker_cpu_ms"`
	LeaderCPUMS           float64 `json:"leader_cpu_ms"`

	BystanderRSSMB float64 `json:"bystander_rss_mb"`
	StatusCPUMS    float64 `json:"status_cpu_ms"` // of the leader for one app's status; the median

	Concurrent []FleetConcurrent `json:"concurrent,omitempty"`
	Unended    int               `json:"unended"` // within fleetWholeWithin
}

// FleetConcurrent describes the deployments that were in flight during one phase.
type FleetConcurrent struct {
	During      string  `json:"during"`
	Deployments int     `json:"deployments"`
	MedianS     float64 `json:"median_s"`
	LongestS    float64 `json:"longest_s"`
}

var errUnended = errors.New("it has not ended")

func poolApp(i int) string { return fmt.Sprintf("app-%05d", i) }

// pools is smaller in a fleet that could not fill them all.
func (f *fleet) pools() int { return min(fleetPools, f.cfg.Machines) }

// appSpec returns the i-th app, whose goal takes about 2 kB. The last ones run on the real agents.
func (f *fleet) appSpec(i int) starling.App {
	app := starling.App{Name: poolApp(i)}
	d := &app.Deploy
	// The second term gives each app a selector of its own.
	d.Targets, d.Env = fmt.Sprintf("pool == p%d and without != %s", i%f.pools(), app.Name), map[string]string{}
	for n := range 20 {
		d.Env[fmt.Sprint("SETTING_", n)] = fmt.Sprintf("%060d", i*n)
	}
	if i >= f.cfg.Apps-realApps {
		d.Targets, d.Run = "zone == "+realZone, []string{"sleep", "86400"}
	} else if i < max(f.cfg.InFlight, measuredDeployments) { // the others get only a first release
		d.Strategy.Waves = []string{"10%", "50%", "100%"}
	}
	app.SetDefaults()
	return app
}

// submitApp deploys a new artifact to the i-th app.
func (f *fleet) submitApp(ctx context.Context, api *client.Client, i int) (id string, err error) {
	seed := 1<<33 + f.releases.Add(1)
	for range maxAttempts {
		var d *starling.Deployment
		var digest starling.Digest
		if digest, err = f.push(ctx, api, seed); err == nil {
			d, err = api.Submit(ctx, starling.Submission{App: poolApp(i), Artifact: digest, IdempotencyKey: fmt.Sprint(seed)})
		}
		if err == nil {
			return d.ID, nil
		}
		if starling.IsInvalid(err) || retry.Sleep(ctx, time.Second) != nil {
			break
		}
	}
	return "", fmt.Errorf("deploy %s: %w", poolApp(i), err)
}

// awaitSuccess outlasts a change of leader. It returns errUnended after fleetWholeWithin.
func awaitSuccess(ctx context.Context, api *client.Client, id string) error {
	for deadline := time.Now().Add(fleetWholeWithin); ; {
		switch d, err := api.Deployment(ctx, id); {
		case err == nil && d.Phase == starling.PhaseSucceeded:
			return nil
		case err == nil && d.Phase.Terminal():
			return fmt.Errorf("deployment %s of %s is %s: %s", id, d.App, d.Phase, d.Reason)
		case time.Now().After(deadline):
			return fmt.Errorf("deployment %s: %w", id, errors.Join(errUnended, err))
		}
		if err := retry.Sleep(ctx, max(outcomeEvery, (fleetWholeWithin-time.Until(deadline))/20)); err != nil {
			return err
		}
	}
}

func (f *fleet) deployApp(ctx context.Context, api *client.Client, i int) error {
	id, err := f.submitApp(ctx, api, i)
	if err != nil {
		return err
	}
	return awaitSuccess(ctx, api, id)
}

// pioneers is how many machines, the last ones, are there for the first releases: one for each pool.
func (f *fleet) pioneers() int {
	if f.cfg.Apps == 0 {
		return 0
	}
	return f.pools()
}

// createApps gives every app a first release. Most machines arrive later, which is much faster to play.
func (f *fleet) createApps(ctx context.Context, api *client.Client) error {
	if err := f.registerAll(ctx, f.cfg.Machines-f.pioneers(), f.cfg.Machines); err != nil {
		return err
	}
	f.instant.Store(true)
	defer f.instant.Store(false)
	for first := 0; first < f.cfg.Apps; first += firstReleasesAtOnce {
		f.cfg.Tell.Tell("first releases", float64(first), float64(f.cfg.Apps), "apps")
		ids := make([]string, min(firstReleasesAtOnce, f.cfg.Apps-first))
		g, calls := errgroup.WithContext(ctx)
		g.SetLimit(apiCallsAtOnce)
		for i := range ids {
			g.Go(func() (err error) {
				if _, err = api.ApplyApp(calls, f.appSpec(first+i), nil); err == nil {
					ids[i], err = f.submitApp(calls, api, first+i)
				}
				return err
			})
		}
		if err := g.Wait(); err != nil {
			return err
		}
		for _, id := range ids {
			if err := awaitSuccess(ctx, api, id); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitHealthyApps waits until the leader knows that every machine runs its apps.
func (f *fleet) awaitHealthyApps(ctx context.Context, api *client.Client) error {
	for deadline := time.Now().Add(fleetWholeWithin); ; {
		list, err := api.AppStatuses(ctx, "")
		if err != nil {
			return err
		}
		healthy := len(slices.DeleteFunc(list.Apps, func(a starling.AppStatus) bool { return a.Condition != starling.ConditionHealthy }))
		if f.cfg.Tell.Tell("until all apps are healthy", float64(healthy), float64(f.cfg.Apps), "apps"); healthy == f.cfg.Apps {
			return nil
		}
		if time.Now().After(deadline) || retry.Sleep(ctx, outcomeEvery+time.Duration(f.cfg.Apps)*time.Millisecond) != nil {
			return fmt.Errorf("only %d of %d apps are healthy", healthy, f.cfg.Apps)
		}
	}
}

// withInFlight keeps FleetConfig.InFlight deployments running during a phase. Their client uses a server that is not killed.
func (f *fleet) withInFlight(name string, phase fleetPhase) fleetPhase {
	if f.cfg.InFlight == 0 {
		return phase
	}
	return func(ctx context.Context, api *client.Client) error {
		leader, err := f.leaderProc(ctx, api)
		if err != nil {
			return err
		}
		follower, err := f.servers[(slices.Index(f.servers, leader)+1)%len(f.servers)].Client()
		if err != nil {
			return err
		}
		var over atomic.Bool
		var mu sync.Mutex
		var seconds []float64
		g, ctx := errgroup.WithContext(ctx)
		g.Go(func() error { defer over.Store(true); return phase(ctx, api) })
		for i := range f.cfg.InFlight {
			g.Go(func() (err error) {
				for again := true; again; again = err == nil && !over.Load() {
					began := time.Now()
					err = f.deployApp(ctx, follower, i)
					mu.Lock()
					if seconds = append(seconds, time.Since(began).Seconds()); errors.Is(err, errUnended) {
						f.res.Unended, err = f.res.Unended+1, nil
					}
					mu.Unlock()
				}
				return err
			})
		}
		if err := g.Wait(); err != nil {
			return err
		}
		f.res.Concurrent = append(f.res.Concurrent, FleetConcurrent{name, len(seconds), rig.Median(seconds), slices.Max(seconds)})
		return nil
	}
}

const maxBrokenShare = 0.05

// brokenRobots is the set of simulated machines that have acted as broken.
type brokenRobots struct{ names sync.Map }

// amend changes the report of a machine whose name falls into the broken share. It returns false if the machine stays silent.
func (b *brokenRobots) amend(r *starling.MachineReport, share float64) bool {
	within := func(share float64) bool {
		return starling.Cutoff(share*float64(starling.CutoffAll)).Selects(r.Node, "broken")
	}
	if share == 0 || !within(share) {
		return true
	}
	b.names.Store(r.Node, true)
	r.State, r.ChunksDone, r.Fault = starling.MachineFetching, 0, starling.FaultDiskFull
	return within(share / 2)
}

func (b *brokenRobots) count() (n int) {
	for range b.names.Range {
		n++
	}
	return n
}
