// Package capacity answers whether Starling holds a described fleet, what that needs, and what gives out first.
//
// play.go plays days of deployments on the models of package fleetmodel. It applies the leader's rules of queueing in a
// simplified form, so that answer.go can search through a hundred such runs in seconds. Package daysim has the real
// leader, and a test there compares the two. tables.go presents the answer, and costs.go measures this computer.
package capacity

import (
	"cmp"
	"time"

	"github.com/spf13/pflag"

	"github.com/starlingdeploy/starling/bench/sim/fleetmodel"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Description is a fleet with its resources and its apps' settings. flags explains the fields.
type Description struct {
	fleetmodel.Fleet
	Slots, Caches            float64 // whole numbers
	CacheDisk                int64
	Replicas, Keep, Waves    int
	WaveTime, Bake, Deadline time.Duration
	Queue                    string
	Target, Headroom         float64
}

// Describe returns the default description of a fleet.
func Describe(f fleetmodel.Fleet) Description {
	var d Description
	d.flags(pflag.NewFlagSet("", pflag.ContinueOnError))
	d.Fleet = f
	return d
}

func (d *Description) flags(p *pflag.FlagSet) {
	d.Fleet = fleetmodel.Default()
	p.IntVar(&d.Machines, "machines", d.Machines, "machines in all regions together")
	p.IntVar(&d.Regions, "regions", d.Regions, "regions of equal size; one builds, and all pass chunks on")
	p.IntVar(&d.Deployments, "deployments", d.Deployments, "deployments in a day")
	p.IntVar(&d.Apps, "apps", 0, "apps; 0: one for every five deployments of a day")
	p.Float64Var(&d.Slots, "slots", 0, "build slots of all workers; 0: as many as are needed")
	p.Float64Var(&d.Caches, "caches", 0, "caches in each region; 0: as many as are needed")
	d.Flags(p)
	trial.BytesVar(p, &d.CacheDisk, "cache-disk", 2e12, "disk of a cache (cache.max_bytes)")
	p.IntVar(&d.Replicas, "replicas", 2, "caches of a region that hold each chunk (server.replicas)")
	p.IntVar(&d.Keep, "keep", starling.DefaultKeep, "releases of an app that a machine keeps")
	p.IntVar(&d.Waves, "waves", 3, "waves of a rollout")
	p.DurationVar(&d.WaveTime, "wave-time", 15*time.Second, "time until a wave's machines have switched and are healthy")
	p.DurationVar(&d.Bake, "bake", 0, "pause between two waves")
	p.StringVar(&d.Queue, "queue", string(starling.QueueLatest), "latest: a commit replaces its app's queued one; every: none does")
	p.DurationVar(&d.Deadline, "deadline", starling.DefaultDeadline, "time after which a deployment is late, and fails")
	trial.PercentVar(p, &d.Target, "target", 0.999, "share of the deployments that must be in time")
	trial.PercentVar(p, &d.Headroom, "headroom", 0.25, "added to the least amount that meets the target")
	p.Uint64Var(&d.Seed, "seed", d.Seed, "seed of the arrivals, sizes and build times")
}

// check refuses a completed description that is out of bounds.
func (d *Description) check() error {
	if q := starling.Queue(d.Queue); q != starling.QueueLatest && q != starling.QueueEvery {
		return starling.Invalidf("queue", "%.40q is neither latest nor every", d.Queue)
	}
	for name, n := range map[string]float64{"slots": d.Slots, "caches": d.Caches} {
		if n != float64(int(n)) {
			return starling.Invalidf(name, "%v is not a whole number", n)
		}
	}
	return cmp.Or(d.Check(),
		trial.Between("slots", d.Slots, 0, 100_000), trial.Between("caches", d.Caches, 0, 10_000),
		trial.Between("cache-disk", d.CacheDisk, 1e6, 1e16), trial.Between("replicas", d.Replicas, 1, 10),
		trial.Between("keep", d.Keep, 1, 100), trial.Between("waves", d.Waves, 1, 100),
		trial.Between("wave-time", d.WaveTime, 0, 24*time.Hour), trial.Between("bake", d.Bake, 0, 24*time.Hour),
		trial.Between("deadline", d.Deadline, time.Second, 24*time.Hour), trial.Between("target", 100*d.Target, 50, 100))
}

// copies returns how many caches of a region hold each chunk.
func (d *Description) copies() int { return min(d.Replicas, cmp.Or(int(d.Caches), d.Replicas)) }

// rollout returns the time from the end of the transfer until the last wave is healthy.
func (d *Description) rollout() time.Duration {
	return d.Overhead + time.Duration(d.Waves)*d.WaveTime + time.Duration(d.Waves-1)*d.Bake
}
