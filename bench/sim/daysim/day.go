// Package daysim simulates a whole day of a region that builds and deploys for a large fleet:
// thousands of submissions with peaks, bursts and hotfixes, workers that build and are lost,
// regions that copy artifacts across shared links, machines that fetch and activate them.
//
// What decides is the product's own: raftfsm's state machine with real commands, the lease
// queue, control.LeaderState with its boards and decisions, all on one virtual clock and one
// seeded queue of events. The leader's loops and workers come from package planemodel, submissions and links from
// package fleetmodel, and failures from model.go. Consensus is left out: a command is committed at once. Package
// controlsim lets it fail.
//
// The same configuration gives the same day.
package daysim

import (
	"cmp"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/bench/sim/capacity"
	"github.com/starlingdeploy/starling/bench/sim/fleetmodel"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Config says which day to play.
type Config struct {
	fleetmodel.Fleet              // completed; none of its regions is the home
	Workers          int          // slots that build
	Load             float64      // times the deployments
	Stopped          func() error // asked now and then whether to give up; nil: never
}

// Bounds of a Config.
const (
	MaxWorkers = 5_000
	MaxLoad    = 20
)

// Check refuses what is out of bounds.
func (c Config) Check() error {
	loaded := c.Times(c.Load)
	return cmp.Or(c.Fleet.Check(), trial.Between("workers", c.Workers, 1, MaxWorkers), trial.Between("load", c.Load, 1e-9, MaxLoad), loaded.Check())
}

// Simplified describes the same day for package capacity.
func (c Config) Simplified() capacity.Description {
	d := capacity.Describe(c.Fleet)
	d.Slots, d.Caches, d.Queue, d.Bake = float64(c.Workers), regionCaches, string(starling.QueueEvery), bake
	return d
}

// Run plays one day, and on until the last deployment has ended. An error is a broken
// promise, or a configuration out of bounds.
func Run(c Config) (*Result, error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	w := newWorld(c)
	w.begin()
	return w.play()
}

func (w *world) play() (*Result, error) {
	c, began := w.conf, time.Now()
	end := c.Span + starling.DefaultDeadline + time.Hour
	for step := 0; w.Err == nil; step++ {
		if step%256 == 0 && c.Stopped != nil {
			if err := c.Stopped(); err != nil {
				return nil, err
			}
		}
		e, ok := w.Next(end)
		if !ok {
			break
		}
		e.Do()
		if w.Now >= c.Span && w.ended == len(w.fates) {
			break
		}
	}
	if w.Err == nil && w.ended < len(w.fates) {
		w.Fail("%d of %d deployments have not ended", len(w.fates)-w.ended, len(w.fates))
	}
	if w.Err != nil {
		return nil, fmt.Errorf("a day with seed %d: %w", c.Seed, w.Err)
	}
	r := w.result()
	r.WallS = time.Since(began).Seconds()
	return r, w.Err
}
