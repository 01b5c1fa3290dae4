package cell

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/goaldiff"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	// appsPerPage bounds a report. A new leader gets the first pages of all cells at once, and must answer each within sendWithin.
	appsPerPage = 256
	// fairPageEvery is how often a page begins with the apps that have waited longest, so that none waits for ever.
	fairPageEvery = 4
)

// ledger tracks which counts the leader lacks, so that a report costs no work for the apps whose counts cannot have changed.
type ledger struct {
	tracker goaldiff.Tracker
	goals   map[string]*starling.Goal
	active  map[string]bool   // apps whose count may differ from told, or that await a member or a time
	told    map[string]uint64 // stamp of each app's count in the reports that the leader has acknowledged
	telling map[string]uint64 // the same for the report in flight
	counted []*starling.Goal  // activeGoals at the last report
	pages   int
	swept   uint64 // Tally.memberChanges when all apps were last examined
}

func newLedger() ledger {
	return ledger{goals: map[string]*starling.Goal{}, active: map[string]bool{}, told: map[string]uint64{}}
}

// setGoals replaces the goals, and marks the apps whose goal has changed or was removed as active.
func (l *ledger) setGoals(goals []*starling.Goal) {
	changed, removed := l.tracker.Next(goals)
	for _, app := range removed {
		delete(l.goals, app)
		l.active[app] = true
	}
	for _, g := range changed {
		if g != nil {
			l.goals[g.App], l.active[g.App] = g, true
		}
	}
}

// activeGoals returns the goals of the active apps. Those with the latest deadlines come first, so that a new leader
// hears of deployments in flight before the other apps.
func (l *ledger) activeGoals() (goals []*starling.Goal) {
	for app := range l.active {
		if g := l.goals[app]; g != nil {
			goals = append(goals, g)
		}
	}
	slices.SortFunc(goals, func(a, b *starling.Goal) int {
		return cmp.Or(b.Deadline.Compare(a.Deadline), strings.Compare(a.App, b.App))
	})
	return goals
}

// addChanges adds a page of the apps whose counts differ from those that the leader has, and those that are gone.
// It returns how many reports of members are missing.
func (l *ledger) addChanges(r *rpc.CellReport, t *Tally, limit int, now time.Time) (unheard int) {
	if r.Base == 0 {
		clear(l.told)
	}
	if r.Base == 0 || l.swept != t.memberChanges {
		for app := range l.goals {
			if r.Base == 0 || t.membersDiffer(app) {
				l.active[app] = true
			}
		}
	}
	l.swept, l.telling = t.memberChanges, map[string]uint64{}
	r.Gone, l.counted = l.goneApps(t), l.activeGoals()
	if l.pages++; l.pages%fairPageEvery == 0 && len(l.counted) > limit { // stamps grow with time
		slices.SortStableFunc(l.counted, func(a, b *starling.Goal) int { return cmp.Compare(l.told[a.App], l.told[b.App]) })
	}
	for _, g := range l.counted {
		if len(r.Apps) == limit {
			break
		}
		if l.gone(g.App, t) {
			continue
		}
		a, stamp := t.Count(g, now)
		if unheard += a.Unheard; stamp != l.told[g.App] {
			a.Counts.Absent = 0 // the leader counts them: it has the roster
			r.Apps, l.telling[g.App] = append(r.Apps, a), stamp
		} else if t.apps[g.App].atRest() {
			delete(l.active, g.App)
		}
	}
	return unheard
}

func (l *ledger) gone(app string, t *Tally) bool {
	g := l.goals[app]
	return g == nil || g.Deleted && !t.stillRuns(app)
}

// goneApps returns the apps that the leader must forget, and ends the tracking of those that it has forgotten.
func (l *ledger) goneApps(t *Tally) (apps []string) {
	for app := range l.active {
		if !l.gone(app, t) {
			continue
		}
		if _, known := l.told[app]; known {
			apps = append(apps, app)
		} else {
			delete(l.active, app)
		}
	}
	slices.Sort(apps)
	return apps
}

// taken records that the leader has the report in flight.
func (l *ledger) taken(r *rpc.CellReport) {
	maps.Copy(l.told, l.telling)
	for _, app := range r.Gone {
		delete(l.told, app)
	}
}

// unanswered records that the leader may or may not have the report in flight. Its apps are reported again either way.
func (l *ledger) unanswered(r *rpc.CellReport) {
	for _, app := range slices.AppendSeq(slices.Clone(r.Gone), maps.Keys(l.telling)) {
		l.told[app] = 0
	}
}

// atRest reports whether the count changes only with a report, a goal or a member.
func (a *appTally) atRest() bool {
	return a.fresh && a.until.IsZero() && len(a.awaited) == 0 && a.merged.Unheard == 0
}

// membersDiffer reports whether a member that matters to an app has changed since it was counted.
func (t *Tally) membersDiffer(app string) bool {
	a := t.apps[app]
	return a != nil && a.version != t.membership(a)
}
