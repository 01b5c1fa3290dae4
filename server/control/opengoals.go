package control

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/sorteddiff"
	"github.com/starlingdeploy/starling/internal/cluster/goaldiff"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const (
	// A goal can reopen without changing, as for a missed hook. So all are examined again after rescanPause for each rescanGoals of them.
	rescanGoals = 100
	rescanPause = 100 * time.Millisecond
	// unrecordedFor is how long after its deadline a goal stays open if its deployment has no record here.
	unrecordedFor = starling.MaxDeadline
)

// openGoals caches the goals on which a home may await reports. Every round needs them, and they are few among thousands.
type openGoals struct {
	mu        sync.Mutex
	all       goaldiff.Tracker
	open      []*starling.Goal
	scannedAt time.Time
}

// openGoals returns at least the goals that isOpen, sorted by app. The result must not be modified.
func (r *LeaderState) openGoals(v raftfsm.View, now time.Time) []*starling.Goal {
	goals, o := r.goals(v), &r.open
	o.mu.Lock()
	defer o.mu.Unlock()
	changed, removed := o.all.Next(goals)
	if len(removed) > 0 || now.Sub(o.scannedAt).Abs() >= time.Duration(len(goals)/rescanGoals)*rescanPause {
		o.open, o.scannedAt = slices.DeleteFunc(slices.Clone(goals), func(g *starling.Goal) bool { return !isOpen(v, g, now) }), now
	} else if len(changed) > 0 {
		o.open = sorteddiff.Edit(o.open, nil, changed, func(a, b **starling.Goal) int { return strings.Compare((*a).App, (*b).App) })
	}
	return o.open
}

// isOpen reports whether a goal is being deployed or watched, or awaits a hook or another rollback.
func isOpen(v raftfsm.View, g *starling.Goal, now time.Time) bool {
	_, goesFurtherBack := v.FailedRollback(g.App)
	switch d, recorded := v.Deployment(g.Deployment); {
	case awaitsPostHook(v, g), goesFurtherBack:
		return true
	case recorded:
		return !d.Phase.Terminal() || reportedWatch(v, g, now) != nil
	}
	rel, released := v.Release(g.App) // the record has been archived, or has yet to be copied
	return (!released || rel.Deployment != g.Deployment) && (g.Deadline.IsZero() || now.Before(g.Deadline.Add(unrecordedFor)))
}
