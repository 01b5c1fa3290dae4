package capacity

import (
	"context"
	"math"
	"time"

	"github.com/starlingdeploy/starling/bench/rig/vclock"
	"github.com/starlingdeploy/starling/bench/sim/fleetmodel"
	"github.com/starlingdeploy/starling/pkg/starling"
)

type phase int

const (
	queued phase = iota
	building
	delivering // which includes the rollout
	replaced
	ended
)

// deployment is a submission, and what became of it.
type deployment struct {
	*fleetmodel.Submission
	phase                     phase
	started, built, delivered time.Duration
	carries                   []*deployment // the commits that it has replaced
	cancel                    func()

	took time.Duration // until its commit ran everywhere; 0: it has not, or was late
}

type appQueue struct {
	busy    bool
	waiting []*deployment
}

// run is the state of one simulation. An app has one deployment in progress, and slots go to deployments in the order
// in which they became their app's next, as in control.JobLine. Regions are alike, so one stands for all.
type run struct {
	vclock.Queue
	*Description
	region *fleetmodel.Region
	all    []deployment
	apps   []appQueue
	ready  []*deployment // may hold some that are no longer queued
	free   int           // slots

	late, replaced int
}

// play runs the submissions until all have ended, more than mostLate are late, or ctx ends.
func play(ctx context.Context, d *Description, submissions []fleetmodel.Submission, mostLate int) *run {
	r := &run{Description: d, all: make([]deployment, len(submissions)), apps: make([]appQueue, d.Apps), free: int(math.Ceil(d.Slots))}
	r.region = d.NewRegion(&r.Queue, d.Caches)
	for i := range submissions {
		r.all[i].Submission = &submissions[i]
	}
	r.At(submissions[0].At, func() { r.submit(0) })
	for e, ok := r.Next(math.MaxInt64); ok && r.late <= mostLate && ctx.Err() == nil; e, ok = r.Next(math.MaxInt64) {
		e.Do()
	}
	return r
}

func (r *run) submit(i int) {
	if i+1 < len(r.all) {
		r.At(r.all[i+1].At, func() { r.submit(i + 1) })
	}
	d := &r.all[i]
	app := &r.apps[d.App]
	if len(app.waiting) > 0 && starling.Queue(r.Description.Queue) == starling.QueueLatest {
		r.replaced++
		old := app.waiting[0]
		old.phase, d.carries, app.waiting = replaced, append(old.carries, old), nil
	}
	app.waiting = append(app.waiting, d)
	r.After(r.Deadline, func() { r.expire(d) })
	if len(app.waiting) == 1 {
		r.offer(app)
	}
}

// offer lets an app's first waiting deployment compete for a slot, unless another is in progress.
func (r *run) offer(app *appQueue) {
	if !app.busy && len(app.waiting) > 0 {
		r.ready = append(r.ready, app.waiting[0])
	}
	r.fillSlots()
}

func (r *run) fillSlots() {
	for r.free > 0 && len(r.ready) > 0 {
		d := r.ready[0]
		if r.ready = r.ready[1:]; d.phase != queued {
			continue
		}
		app := &r.apps[d.App]
		r.free, app.busy, app.waiting = r.free-1, true, app.waiting[1:]
		d.phase, d.started = building, r.Now
		r.After(d.Build, func() { r.deliver(d) })
	}
}

func (r *run) deliver(d *deployment) {
	if d.phase != building {
		return
	}
	d.phase, d.built = delivering, r.Now
	d.cancel = r.region.Deliver(d.Submission, 0, func() {}, func() {
		d.delivered = r.Now
		r.After(r.rollout(), func() { r.succeed(d) })
	})
	r.free++
	r.fillSlots()
}

func (r *run) succeed(d *deployment) {
	if d.phase != delivering {
		return
	}
	for _, commit := range append(d.carries, d) {
		if took := r.Now - commit.At; took < r.Deadline {
			commit.took = took
		}
	}
	r.end(d)
}

// expire fails a deployment at its deadline. A replaced one is late if its successor has not ended by then.
func (r *run) expire(d *deployment) {
	if d.took > 0 {
		return
	}
	r.late++
	switch app := &r.apps[d.App]; d.phase {
	case queued: // it is the oldest of its app
		d.phase, app.waiting = ended, app.waiting[1:]
		r.offer(app)
	case building:
		r.free++
		r.end(d)
	case delivering:
		d.cancel()
		r.end(d)
	case replaced, ended:
	}
}

func (r *run) end(d *deployment) {
	d.phase, d.cancel, r.apps[d.App].busy = ended, nil, false
	r.offer(&r.apps[d.App])
}
