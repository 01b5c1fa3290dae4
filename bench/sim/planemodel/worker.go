package planemodel

import (
	"errors"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	resultWithin   = 6 * time.Second
	maxResultTries = 30
)

// Build is what chance has in store for one attempt.
type Build struct {
	Takes    time.Duration
	Result   Request       // nil: the worker dies instead
	Away     time.Duration // after it has died
	Silent   bool          // it sends no heartbeats
	Stubborn bool          // it builds on when the leader refuses them
}

// Worker is one build slot. The funcs whose names begin with On may be nil.
type Worker struct {
	World     *World
	Name      string
	LeaseWait time.Duration // for which a request for a job stays open; zero: no limit
	BeatEvery time.Duration
	// Call brings a request to the region's leader. It calls done with the answer, or with an error after the timeout.
	Call func(timeout time.Duration, r Request, done Reply)
	// Draw is called when an attempt begins.
	Draw func(job *starling.Deployment) Build

	OnHeard func(job *starling.Deployment) // the leader has accepted a heartbeat
	OnFree  func(since time.Duration)      // an attempt has ended, in any way
	OnAlive func(bool)

	attempt uint64 // counts the ends of attempts, which cancel timers and answers
	since   time.Duration
}

// Seek asks for jobs and builds them, from now on.
func (k *Worker) Seek() {
	k.call(k.LeaseWait+resultWithin/2, func(l *Leader, answer Reply) { l.lease(k.Name, k.LeaseWait, answer) }, func(got any, err error) {
		if job, _ := got.(*starling.Deployment); err == nil && job != nil {
			k.build(job)
		} else {
			k.later(k.World.Between(200*time.Millisecond, 2*time.Second), k.Seek)
		}
	})
}

func (k *Worker) later(d time.Duration, f func()) {
	attempt := k.attempt
	k.World.After(d, func() {
		if k.attempt == attempt {
			f()
		}
	})
}

func (k *Worker) call(timeout time.Duration, r Request, done Reply) {
	attempt := k.attempt
	k.Call(timeout, r, func(got any, err error) {
		if k.attempt == attempt {
			done(got, err)
		}
	})
}

func (k *Worker) build(job *starling.Deployment) {
	b := k.Draw(job)
	if k.since = k.World.Now; b.Result == nil {
		k.later(b.Takes, func() { k.die(b.Away) })
	} else {
		k.later(b.Takes, func() { k.finish(b.Result, 0) })
	}
	if !b.Silent {
		k.beat(job, b.Stubborn)
	}
}

func (k *Worker) beat(job *starling.Deployment, stubborn bool) {
	k.later(k.BeatEvery, func() { k.beat(job, stubborn) })
	k.call(rpc.HeartbeatWithin, func(l *Leader, answer Reply) {
		answer(nil, l.Heartbeat(l.Server.View(), k.Name, job.ID, rpc.HeartbeatRequest{Lease: job.Lease}, l.Server.Clock()))
	}, func(_ any, err error) {
		if err == nil && k.OnHeard != nil {
			k.OnHeard(job)
		}
		if !stubborn && (errors.Is(err, starling.ErrFenced) || errors.Is(err, starling.ErrNotFound)) {
			k.free(0, k.Seek)
		}
	})
}

// finish tells the leader how the build has ended, again until it has heard.
func (k *Worker) finish(result Request, tries int) {
	k.call(resultWithin, result, func(_ any, err error) {
		if Unavailable(err) && tries < maxResultTries {
			k.later(k.World.Between(300*time.Millisecond, 2*time.Second), func() { k.finish(result, tries+1) })
		} else {
			k.free(0, k.Seek)
		}
	})
}

func (k *Worker) die(away time.Duration) {
	k.setAlive(false)
	k.free(away, func() {
		k.setAlive(true)
		k.Seek()
	})
}

func (k *Worker) setAlive(alive bool) {
	if k.OnAlive != nil {
		k.OnAlive(alive)
	}
}

// free ends the attempt, and calls next after a pause.
func (k *Worker) free(pause time.Duration, next func()) {
	if k.attempt++; k.OnFree != nil {
		k.OnFree(k.since)
	}
	k.later(pause, next)
}

// Unavailable reports whether an error leaves open whether the request was done.
func Unavailable(err error) bool {
	return errors.Is(err, starling.ErrUnavailable) || errors.Is(err, starling.ErrNotLeader)
}
