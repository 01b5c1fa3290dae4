package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/rig/faults"
	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds of what faults do.
const (
	minHold  = 1 * time.Second // how long a fault lasts
	maxHold  = 5 * time.Second
	minDelay = 50 * time.Millisecond // of a slow sync
	maxDelay = 2 * time.Second
)

// clockSteps are how far a wall clock is stepped.
var clockSteps = []time.Duration{
	time.Hour, -time.Hour, 5 * time.Minute, -5 * time.Minute, 20 * time.Second, -20 * time.Second,
}

// Strike is one fault as it happened.
type Strike struct {
	Kind     Kind     `json:"kind"`
	Target   Target   `json:"target"`
	Boundary Boundary `json:"boundary"`
	Victim   string   `json:"victim"`
	Detail   string   `json:"detail,omitempty"` // how far the clock was stepped, how long a sync took
	AtS      float64  `json:"at_s"`             // since the first submission
	HeldS    float64  `json:"held_s"`

	region     string
	began, end time.Time
}

// blow is a fault that has been planned.
type blow struct {
	Strike
	victims []*devcluster.Proc // none: the whole region is cut off
	hold    time.Duration
	step    time.Duration
	delay   time.Duration
	from    *devcluster.Proc // Clock: the leader that is to hand over meanwhile; nil: none
}

// plan draws the particulars of a cell's fault.
func plan(c Cell, region string, victims []*devcluster.Proc, random *rand.Rand) *blow {
	b := &blow{Strike: Strike{Kind: c.Kind, Target: c.Target, Boundary: c.Boundary, Victim: region, region: region}, victims: victims}
	if len(victims) == 1 {
		b.Victim = victims[0].Name
	}
	b.hold = minHold + time.Duration(random.Int64N(int64(maxHold-minHold)))
	switch c.Kind {
	case Clock:
		b.step = clockSteps[random.IntN(len(clockSteps))]
		b.Detail = b.step.String()
	case SlowSync:
		b.delay = minDelay + time.Duration(random.Int64N(int64(maxDelay-minDelay)))
		b.Detail = b.delay.Round(time.Millisecond).String()
	}
	return b
}

// fault returns what a blow does.
func (s *stage) fault(b *blow) rig.Fault {
	if len(b.victims) == 0 {
		return s.cut(b.Kind, s.Where(func(p *devcluster.Proc) bool { return p.Region == b.region }))
	}
	var all []rig.Fault
	for _, p := range b.victims {
		host := s.Host(p).Name
		restoreSyncs := func() error { s.syncs.Delay(host, 0); return nil }
		switch b.Kind {
		case Kill:
			all = append(all, s.Crash(p))
		case Stop:
			all = append(all, rig.Freeze(p))
		case Isolate, Mute, Deafen:
			return s.cut(b.Kind, b.victims)
		case DiskFull:
			all = append(all, s.FillDisk(p))
		case Clock:
			all = append(all, rig.Fault{Begin: func() error { return s.step(p, b.step) }, End: func() error { return s.step(p, 0) }})
		case SlowSync:
			all = append(all, rig.Fault{Begin: func() error { s.syncs.Delay(host, b.delay); return nil }, End: restoreSyncs})
		case SyncError:
			all = append(all, rig.Fault{Begin: func() error { s.syncs.Fail(host); return nil }, End: restoreSyncs})
		}
	}
	return rig.Together(all...)
}

// cut separates processes from all others, in the directions that a kind is about.
func (s *stage) cut(k Kind, inside []*devcluster.Proc) rig.Fault {
	switch outside := s.Where(func(p *devcluster.Proc) bool { return !slices.Contains(inside, p) }); k {
	case Mute:
		return s.Cut(inside, outside)
	case Deafen:
		return s.Cut(outside, inside)
	default:
		return s.Partition(inside, outside)
	}
}

// crown asks a leader to hand the lead over, to whom it likes. That it may fail is no matter.
func (s *stage) crown(leader *devcluster.Proc) {
	ctx, cancel := context.WithTimeout(context.Background(), probeWithin)
	defer cancel()
	if err := s.apis[leader].TransferLeadership(ctx); err != nil {
		s.log.Info("the lead was not handed over", "by", leader.Name, "err", err)
	}
}

// step sets how far the wall clock of a process's present run is off.
func (s *stage) step(p *devcluster.Proc, by time.Duration) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	pid := p.PID()
	if broadcast.Closed(p.Exited()) || s.clocks[pid] == nil && by == 0 {
		return nil // the next run has the right clock
	}
	if s.clocks[pid] == nil {
		clock, err := faults.TakeClock(pid)
		if err != nil {
			return err
		}
		s.clocks[pid] = clock
	}
	return s.clocks[pid].Step(by)
}

// choose returns those in a region whom a target means, none for the region itself. leader
// is the name of the region's leader as it was last seen.
func (s *stage) choose(t Target, region, leader string, random *rand.Rand) ([]*devcluster.Proc, error) {
	servers := s.In(region, starling.RoleServer)
	var all []*devcluster.Proc
	switch t {
	case Region:
		return nil, nil
	case Servers:
		return servers, nil
	case Leader, Follower:
		all = slices.DeleteFunc(servers, func(a *devcluster.Proc) bool { return (a.Name == leader) != (t == Leader) })
	case Worker, Cache, Machine:
		all = s.In(region, starling.Role(t))
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("region %s has no %s now", region, t)
	}
	i := random.IntN(len(all))
	return all[i : i+1], nil
}
