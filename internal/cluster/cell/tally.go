package cell

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/nodeindex"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/rollout/traffic"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Tally holds the last report of each machine on each app and merges them with the
// membership. It is for one goroutine at a time.
type Tally struct {
	region     string
	nodes      []starling.Node // sorted by name
	slots      map[string]int  // of the roster, for rpc.LastKnown
	words      map[string]Word // by member; set before SetMembers
	speaker    string
	barred     map[string]bool // machines that no goal targets
	members    map[string]*memberState
	selections map[string]*selection // by selector
	matched    map[*memberState][]*selection
	zoneless   bool // some live member has no zone
	// version counts changes that concern all apps, stamp those of anything that is counted.
	version, stamp uint64
	memberChanges  uint64
	reportedBy     map[string]map[string]bool // the apps on which each member has reported
	index          *nodeindex.Index           // of nodes; nil until it is needed
	apps           map[string]*appTally
	silences       map[string]silence // by live member
}

// appTally is the merged state of the machines that one revision of a goal targets.
type appTally struct {
	entries map[string]*entry // by node
	serving uint64            // of all entries
	goal    *starling.Goal    // that targets were chosen for; nil: none were
	version uint64            // Tally.membership at that time
	targets []target
	leavers []target  // see members.go
	since   time.Time // when this revision of the goal was first counted

	newcomersFrom time.Time    // see catchingUp
	selections    []*selection // of the present and former targets
	involved      []involved

	until   time.Time // when a silent leaver is given up or a download has stalled; zero: never
	dead    []*entry  // of targets that gossip considers dead
	awaited []*entry  // of live machines that have not done what the goal asks so far
	absent  int
	joining int
	missing []starling.MachineName

	unfinished   []target  // the awaited and the failed machines, and healthy ones that the release may have broken
	generationAt time.Time // when this generation was first counted

	traffic traffic.Merger

	fresh     bool // merged holds every report
	countedAt time.Time
	merged    rpc.CellApp
	stamp     uint64
	putAt     time.Time // of the last report
}

// entry is a machine's last word on an app; State is empty before the first.
type entry struct {
	node     string
	seq      uint64 // of report
	pulledAt time.Time
	delivery Delivery
	report   starling.MachineReport
	at       time.Time
	aimed    *starling.Goal // that the machine was last counted for
	serves   uint64         // sum of what it serves; 0: it has not reported
	addr     string         // of the machine, in that sum

	progressAt time.Time // of the last report with another state or chunk count
}

// target is one live machine that a goal selects.
type target struct {
	entry   *entry
	due     bool
	leaving bool

	newcomer bool // an ephemeral machine that enrolled after this revision of the goal; see catchingUp
}

// Change says how much a report was news.
type Change int

// The changes.
const (
	Same    Change = iota
	Numbers        // how far the machine is
	State          // where it stands
)

// NewTally returns one without members. The region is what samples name.
func NewTally(region string) *Tally {
	return &Tally{
		region: region, apps: map[string]*appTally{}, silences: map[string]silence{},
		members: map[string]*memberState{}, selections: map[string]*selection{}, reportedBy: map[string]map[string]bool{},
		matched: map[*memberState][]*selection{},
	}
}

// KeepApps forgets apps without a goal, unless they were reported on after since.
func (t *Tally) KeepApps(goals []*starling.Goal, since time.Time) {
	if len(t.apps) == 0 {
		return
	}
	have := make(map[string]bool, len(goals))
	for _, g := range goals {
		have[g.App] = true
	}
	for app, a := range t.apps {
		if !have[app] && !a.putAt.After(since) {
			for node := range a.entries {
				delete(t.reportedBy[node], app)
			}
			delete(t.apps, app)
		}
	}
	t.dropUnusedSelections()
}

// Knows reports whether anything is kept on an app.
func (t *Tally) Knows(app string) bool { return t.apps[app] != nil }

// Apps returns how many apps anything is kept on.
func (t *Tally) Apps() int { return len(t.apps) }

// Record takes a machine's report. One on another generation than that which is counted
// is kept for when that has come. A machine that is no member fails with ErrUnavailable:
// the report is to be sent again.
func (t *Tally) Record(r starling.MachineReport, at time.Time) (Change, error) {
	return t.record(r, 0, at)
}

// seq returns the sequence number of a machine's report on an app, 0 if there is none.
func (t *Tally) seq(app, node string) uint64 {
	if a := t.apps[app]; a != nil && a.entries[node] != nil {
		return a.entries[node].seq
	}
	return 0
}

func (t *Tally) record(r starling.MachineReport, seq uint64, at time.Time) (Change, error) {
	clean(&r)
	member, ok := slices.BinarySearchFunc(t.nodes, r.Node, compareName)
	if !ok {
		return Same, fmt.Errorf("machine %.80q is not in gossip yet: %w", r.Node, starling.ErrUnavailable)
	}
	a := t.app(r.App)
	if a.putAt = at; a.entries[r.Node] == nil {
		a.version = 0 // the machine may not be involved yet
	}
	e := a.entry(r.Node)
	old := &e.report
	change := Same
	switch {
	case old.State != r.State || old.Generation != r.Generation || old.Leaving != r.Leaving || old.Ailing != r.Ailing || !old.Serves.Equal(r.Serves) || !slices.Equal(old.Distrusted, r.Distrusted):
		change = State
	case old.Running != r.Running || old.RunningDeployment != r.RunningDeployment || old.Fault != r.Fault || old.Stability.Recent.Crashes != r.Stability.Recent.Crashes:
		change = State
	case !sameReport(old, &r):
		change = Numbers
	}
	if t.endSilence(r.Node) {
		change = State
	}
	if old.Generation != r.Generation || old.State != r.State || old.ChunksDone != r.ChunksDone {
		e.progressAt = at
	}
	if t.reportedBy[r.Node] == nil {
		t.reportedBy[r.Node] = map[string]bool{}
	}
	e.report, e.seq, e.at, t.reportedBy[r.Node][r.App] = r, seq, at, true
	a.sumServing(e, t.nodes[member].Addr)
	if change != Same {
		a.fresh = false
	}
	if r.Leaving && e.aimed != a.goal {
		a.version = 0 // nobody knew that it runs the app: look at all again
	}
	return change, nil
}

// sumServing updates the checksum by which the leader notices that endpoints have changed.
func (a *appTally) sumServing(e *entry, addr string) {
	a.serving -= e.serves // entries may come and go in any order
	e.addr, e.serves = addr, e.serving().Sum(e.node+" "+addr)
	a.serving += e.serves
}

// clean bounds what a machine says: nonsense must not spoil the sums.
func clean(r *starling.MachineReport) {
	r.Reason, r.Parts = starling.ClipReason(r.Reason, r.Parts, starling.MaxReasonBytes)
	r.Cause = ClipCode(r.Cause)
	r.Remark = starling.Remark{Cause: ClipCode(r.Remark.Cause), Text: starling.Clip(r.Remark.Text, starling.MaxRemarkBytes)}
	r.Kept = r.Kept[:min(len(r.Kept), maxKeptPerApp)]
	var plain []starling.Distrust
	for _, d := range r.Distrusted[:min(len(r.Distrusted), starling.MaxDistrusted)] {
		if d, ok := d.Plain(); ok {
			plain = append(plain, d)
		}
	}
	r.Distrusted = plain
	if !r.Bytes.Within(maxMachineBytes) {
		r.Bytes = starling.Bytes{}
	}
	r.FetchMS = max(0, r.FetchMS)
	r.ProxyErrorText = starling.Clip(r.ProxyErrorText, starling.MaxReasonBytes)
	r.Serves, r.Traffic = r.Serves.Plain(), r.Traffic.Checked(1)
	r.RunningDeployment = starling.Clip(r.RunningDeployment, maxDeploymentIDBytes)
	r.Stability = r.Stability.Checked(1)
	r.User = starling.Clip(r.User, maxUserBytes)
	if !r.Fault.Known() {
		r.Fault = ""
	}
	if !r.Bound.Valid() {
		r.Bound = ""
	}
}

func compareName(n starling.Node, name string) int { return cmp.Compare(n.Name, name) }

func (t *Tally) app(name string) *appTally {
	a := t.apps[name]
	if a == nil {
		a = &appTally{entries: map[string]*entry{}}
		t.apps[name] = a
	}
	return a
}

func (a *appTally) entry(node string) *entry {
	e := a.entries[node]
	if e == nil {
		e = &entry{node: node}
		a.entries[node] = e
	}
	return e
}

// Count returns the merged state of the machines that goal selects, and a stamp that
// grows when it has changed. With thousands of machines it may be up to recountAfter old.
func (t *Tally) Count(goal *starling.Goal, now time.Time) (merged rpc.CellApp, stamp uint64) {
	a := t.app(goal.App)
	g := a.goal
	if g == nil || g.Generation != goal.Generation {
		a.generationAt = now
	}
	if g == nil || g.Generation != goal.Generation || g.Revision != goal.Revision {
		a.since, a.newcomersFrom = now, now
		if g == nil { // a new speaker: the revision may be older than it knows
			a.newcomersFrom = now.Add(-min(newcomerGrace, max(0, now.Sub(goal.Deadline.Add(-goal.Deploy.Deadline.D())))))
		}
		t.aim(a, goal)
	} else if a.version != t.membership(a) || g != goal {
		t.aim(a, goal)
	}
	if !a.until.IsZero() && !now.Before(a.until) {
		a.fresh = false
	}
	if !a.fresh && (a.countedAt.IsZero() || len(a.targets) < recountMachines || now.Sub(a.countedAt) >= recountAfter) {
		before := a.merged
		t.noteDeliveries(a)
		a.recount(t.region)
		t.addUndelivered(a)
		a.countLeavers(t.region, now)
		t.countFaults(a, now)
		a.noteWaveSupport(t.zoneless)
		a.merged.LastKnown = a.lastKnown(t.slots)
		a.merged.Traffic = a.mergeTraffic(now)
		a.merged.Inventory = t.inventory(a)
		a.fresh, a.countedAt = true, now
		if !reflect.DeepEqual(before, a.merged) {
			t.stamp++
			a.stamp = t.stamp
		}
	}
	return a.merged, a.stamp
}

// aim chooses the machines of a goal and those whose turn has come.
func (t *Tally) aim(a *appTally, goal *starling.Goal) {
	a.goal, a.fresh, a.countedAt = goal, false, time.Time{}
	a.targets, a.leavers, a.absent, a.missing = a.targets[:0], a.leavers[:0], 0, nil
	a.joining, a.dead = 0, nil
	t.involve(a)
	a.version = t.membership(a)
	sel, err := starling.StoredSelector(goal.Deploy.Targets)
	if err != nil { // no program ever accepted it; machines leave what runs alone
		return
	}
	active := goal.Stage.AtLeast(starling.StageActivate) && !goal.Holds(t.region)
	due := func(n *starling.Node, leaving bool) bool { return active && a.selects(t.region, n, leaving) }
	former := goal.FormerTargets()
	for _, member := range a.involved {
		n := &member.node
		switch {
		case t.barred[n.Name]:
		case !sel.Matches(n):
			if n.Alive && (former.Matches(n) || a.saysLeaving(n.Name)) {
				a.leavers = append(a.leavers, a.aimAt(n, due(n, true)))
			}
		case !n.Alive:
			a.dead = append(a.dead, a.entry(n.Name))
			if a.absent++; len(a.missing) < starling.MaxAbsentSamples {
				a.missing = append(a.missing, starling.MachineName{Node: n.Name, Region: t.region})
			}
		default:
			m := a.aimAt(n, due(n, false))
			m.newcomer = rpc.EnrolledAfter(n, a.newcomersFrom)
			a.targets = append(a.targets, m)
			if len(former) > 0 && !former.Matches(n) {
				a.joining++
			}
		}
	}
}

// Each calls f with the members that take part.
func (t *Tally) Each(f func(*starling.Node)) {
	for i := range t.nodes {
		if !t.barred[t.nodes[i].Name] {
			f(&t.nodes[i])
		}
	}
}

// Last returns a machine's last report on each app, by app, and when it came.
func (t *Tally) Last(node string) (reports []starling.MachineReport, seen time.Time) {
	for _, app := range slices.Sorted(maps.Keys(t.reportedBy[node])) {
		e := t.apps[app].entries[node]
		reports = append(reports, e.report)
		if e.at.After(seen) {
			seen = e.at
		}
	}
	return reports, seen
}
