package replicator

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/internal/base/retry"
)

// start begins what has a free slot: plans first, then pulls by priority.
func (r *Replicator) start(ctx context.Context, g *errgroup.Group) {
	if ctx.Err() != nil {
		return
	}
	var jobs []*job
	now := time.Now()
	r.admit(now)
	for j := range r.working {
		if j.busy() {
			jobs = append(jobs, j)
		}
	}
	slices.SortFunc(jobs, byUrgency)
	for _, j := range jobs {
		r.startPolls(ctx, g, j, now)
		r.startRefill(ctx, g, j, now)
		if j.failed && !j.due && !j.planning && j.drained() {
			j.due, j.notBefore = true, now.Add(max(retry.Pause(j.failures, minBackoff, maxBackoff), j.again))
			j.again = 0
			j.failures++
		}
		if j.due && !j.planning && r.plans < plansInFlight && !now.Before(j.notBefore) {
			j.due, j.failed, j.planning, j.misses = false, false, true, 0
			r.plans++
			if j.rereadManifest {
				j.chunks, j.rereadManifest = nil, false
			}
			task := r.planTask(j)
			g.Go(func() error {
				r.planned <- task.run(ctx)
				return nil
			})
		}
	}
	for len(jobs) > 0 {
		n := 1
		for n < len(jobs) && jobs[n].urgency.Priority == jobs[0].urgency.Priority {
			n++
		}
		r.startPulls(ctx, g, jobs[:n], true)
		r.startPulls(ctx, g, jobs[:n], false)
		jobs = jobs[n:]
	}
}

func byUrgency(a, b *job) int {
	return cmp.Or(a.urgency.Compare(b.urgency), bytes.Compare(a.artifact[:], b.artifact[:]))
}

// startPulls shares the free slots among jobs of one priority, the nearest deadline first: it
// gets three quarters as long as the others have something to pull, who get the rest in
// turn, so that each of them moves.
func (r *Replicator) startPulls(ctx context.Context, g *errgroup.Group, jobs []*job, lan bool) {
	start := func(j *job) bool {
		if lan {
			return r.lan < lanInFlight && r.startLAN(ctx, g, j)
		}
		return r.startWAN(ctx, g, j)
	}
	first, rest := jobs[0], slices.Clone(jobs[1:])
	slices.SortStableFunc(rest, func(a, b *job) int { return cmp.Compare(a.pulling(lan), b.pulling(lan)) })
	others := 0
	for _, j := range rest {
		others += j.pulling(lan)
	}
	for len(rest) > 0 {
		for first.pulling(lan) < 3*(others+1) && start(first) {
		}
		j := rest[0]
		if rest = rest[1:]; start(j) {
			others++
			rest = append(rest, j)
		}
	}
	for start(first) {
	}
}

// startLAN begins a job's next pull inside the region; false: there is none.
func (r *Replicator) startLAN(ctx context.Context, g *errgroup.Group, j *job) bool {
	p, ok := j.next(&j.lanQueue, r.active)
	if !ok || r.alreadyHeld(p) {
		return ok
	}
	r.active[p.chunk.Digest] = true
	j.lan++
	r.lan++
	ctx = j.following(ctx)
	task := r.pullTask(j, p)
	g.Go(func() error {
		r.pulled <- task.run(ctx)
		return nil
	})
	return true
}

// alreadyHeld reports, and records, that a chunk arrived after it was planned.
func (r *Replicator) alreadyHeld(p pull) bool {
	_, held := r.cfg.Store.Stat(p.chunk.Digest)
	if held {
		r.got(p.chunk.Digest)
	}
	return held
}
