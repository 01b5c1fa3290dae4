package replicator

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/host/selftest"
)

// Fetching a small artifact twice costs less than waiting for a slow neighbour.
const (
	minFollowPatience    = 2 * time.Second
	followPatiencePerMiB = 500 * time.Millisecond
)

// followPatience returns how long a job waits for a neighbour that delivers nothing.
func (r *Replicator) followPatience(j *job) time.Duration {
	switch {
	case r.cfg.FollowPatience > 0:
		return r.cfg.FollowPatience
	case j.build != "":
		return defaultPatience
	}
	return min(minFollowPatience+followPatiencePerMiB*time.Duration(j.plannedBytes>>20), defaultPatience)
}

// amongNeighbours returns a context in which slow neighbours are skipped, except in a retry: one may have the only copy.
func amongNeighbours(ctx context.Context, near blobcache.Caches, retry bool) context.Context {
	if retry {
		return blobcache.AmongSlow(ctx, near.Group())
	}
	return blobcache.Among(ctx, near.Group())
}

// watchHealth runs the self-test until ctx ends, and sends the changes.
func (r *Replicator) watchHealth(ctx context.Context, g *errgroup.Group) <-chan selftest.Result {
	if r.cfg.SelfTest == nil {
		return nil
	}
	changes := make(chan selftest.Result)
	g.Go(func() error {
		selftest.Watch(ctx, r.cfg.SelfTest, func(result selftest.Result) {
			select {
			case changes <- result:
			case <-ctx.Done():
			}
		})
		return nil
	})
	return changes
}

// setHealth takes a changed result of the self-test. After a repair, failed jobs do not wait for their next retry.
func (r *Replicator) setHealth(result selftest.Result) {
	if r.fault = result.Fault; result.Fault != "" {
		r.cfg.Logger.Warn("the cache fails its self-test", "fault", result.Fault, "error", result.Err)
		return
	}
	r.cfg.Logger.Info("the cache passes its self-test again")
	r.replanIncomplete()
}

// exclude takes the caches that the leader does not count on. No job waits for them.
func (r *Replicator) exclude(names []string) {
	names = without(names, []string{r.cfg.Name})
	if !slices.Equal(names, r.excluded) {
		r.excluded = names
		r.replanIncomplete()
	}
}

// substitute extends a job's share if all replicas of a chunk may be excluded. That lasts as long as the job, so
// neither a fault nor a repair unpins anything.
func (r *Replicator) substitute(j *job) {
	live := blobcache.CachesOf(r.cfg.Members()).Names
	excluded := slices.DeleteFunc(slices.Clone(r.excluded), func(name string) bool { return !slices.Contains(live, name) })
	if len(excluded) < r.replicas {
		return
	}
	for _, name := range excluded {
		if !slices.Contains(j.substitutes, name) {
			j.substitutes = append(slices.Clip(j.substitutes), name)
			j.replan()
		}
	}
}

func (r *Replicator) replanIncomplete() {
	for _, j := range r.jobs {
		if !j.hold().Complete {
			j.replan()
		}
	}
}

func without(names, omitted []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(omitted, name) })
}
