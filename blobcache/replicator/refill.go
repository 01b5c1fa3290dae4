package replicator

import (
	"context"
	"errors"
	"regexp"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const refillsInFlight = 3 // one of which is kept for deployments in progress

// fullDigests matches the digests in object keys. Every viewer can read a cache's problem, and it may concern a private app.
var fullDigests = regexp.MustCompile("([0-9a-f]{12})[0-9a-f]{52}")

// refillState tracks a job's calls of Config.Refill.
type refillState struct {
	due       bool
	cancel    context.CancelFunc // nil unless a call is running
	failures  int                // consecutive
	notBefore time.Time
	problem   string
}

type refilled struct {
	job *job
	err error
}

// startRefill turns to other sources once the caches have failed to deliver. The caches are still retried meanwhile.
func (r *Replicator) startRefill(ctx context.Context, g *errgroup.Group, j *job, now time.Time) {
	limit := refillsInFlight
	if j.deployment == "" {
		limit--
	}
	if r.cfg.Refill == nil || !j.refill.due || j.refill.cancel != nil || r.refills >= limit || now.Before(j.refill.notBefore) {
		return
	}
	j.refill.due = false
	artifact, chunks := j.artifact, j.toRefill()
	if j.chunks != nil && len(chunks) == 0 {
		return
	}
	r.refills++
	ctx, j.refill.cancel = context.WithCancel(ctx)
	g.Go(func() error {
		r.refilled <- refilled{j, r.cfg.Refill(ctx, artifact, chunks)}
		return nil
	})
}

// toRefill returns the missing chunks that no other cache of the region is to fetch or, if there are none, all missing ones.
func (j *job) toRefill() (own []starling.Digest) {
	var all []starling.Digest
	for _, c := range j.chunks {
		if p, ok := j.missing[c.Digest]; ok {
			if all = append(all, c.Digest); !p.local() {
				own = append(own, c.Digest)
			}
		}
	}
	if len(own) == 0 {
		return all
	}
	return own
}

func (r *Replicator) finishRefill(f refilled) {
	r.refills--
	j := f.job
	j.refill.cancel()
	if f.err == nil {
		j.refill, j.failures = refillState{}, 0
		j.replan()
		return
	}
	if j.refill.problem == "" && !errors.Is(f.err, starling.ErrNotFound) && !errors.Is(f.err, context.Canceled) {
		r.cfg.Logger.Warn("cannot refill; retrying", "error", f.err)
	}
	j.refill = refillState{failures: j.refill.failures + 1, notBefore: time.Now().Add(retry.Pause(j.refill.failures, minBackoff, maxBackoff))}
	if !errors.Is(f.err, starling.ErrNotFound) {
		j.refill.problem = fullDigests.ReplaceAllString(f.err.Error(), "$1…")
	}
}

// announcePins calls Config.Pinned once every wanted artifact has been planned.
func (r *Replicator) announcePins() {
	if r.pinsAnnounced || !r.informed || r.cfg.Pinned == nil || len(r.backlog) > 0 {
		return
	}
	for j := range r.working {
		if j.build == "" && !j.planned && (j.problem == "" || j.chunks != nil) { // without a manifest nothing can be pinned
			return
		}
	}
	r.pinsAnnounced = true
	r.cfg.Pinned()
}
