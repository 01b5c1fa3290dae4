package control

import (
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/stalls"
	"github.com/starlingdeploy/starling/server/control/neighbours"
	"github.com/starlingdeploy/starling/server/control/workers"
)

const CheckpointEvery = 15 * time.Second

// Decision is one command that the leader should propose.
type Decision struct {
	Type    raftfsm.Type
	Payload any
}

// decisionsOf returns one decision of a type for each payload.
func decisionsOf[T any](t raftfsm.Type, payloads []T) (out []Decision) {
	for _, p := range payloads {
		out = append(out, Decision{t, p})
	}
	return out
}

// Report is a region's last word on an app, and when it came.
type Report struct {
	starling.RegionReport
	At time.Time
}

// Observations is what a leader knows beside the committed state. Now was read before the
// state and all the rest were: what is newer than Now happened just now, and is never
// left out for that.
type Observations struct {
	Now       time.Time
	Since     time.Time                            // when this leader's term began
	Heard     map[string]time.Time                 // last heartbeat of each deployment's build under its present lease
	HookHeard map[string]time.Time                 // last heartbeat of each hook under its present lease, by HookKey
	Reports   map[string]map[string]Report         // by app and region
	Workers   int                                  // live workers of this region
	Zone      func(string) (*time.Location, error) // finds a time zone

	stalls    []stalls.Period         // of this leader
	dirs      *neighbours.Directories // which regions are reachable; nil: none
	conflicts *ConflictBoard          // nil: none

	workers       *workers.Board         // nil: none
	hosts         *hostBoard             // nil: none
	brokenWorkers []starling.BrokenNode  // of this region
	watched       []*starling.Deployment // homed here
	cutOff        error                  // only in queries: see published
}

// Decider turns committed state and observations into decisions. It reads no clock
// and does no I/O: the same sequence of calls gives the same decisions. What it
// remembers (when a step was first seen complete, when machines last came further, when
// counts were last kept) may be lost at an election: a bake then begins anew.
type Decider struct {
	Baked    map[string]bake
	advanced map[string]progress
	Kept     map[string]time.Time    // last checkpoint proposed, by deployment
	empty    map[string]time.Time    // since when its targets choose no machine, by deployment
	overCap  map[string]time.Time    // since when too many machines are broken, by deployment
	rolling  map[string]time.Time    // when a roll-out was last seen, by app
	analyses map[string]*analysis    // by deployment
	retrials map[string]retrial      // by deployment
	ailing   map[string]*blame.Watch // by deployment

	// Of the last Decide:
	questions []Question
	published
}

// published is what queries need of a Decide. It does not change afterwards.
type published struct {
	timers   map[string]timers                 // by deployment
	verdicts map[string]starling.MetricVerdict // on traffic, if they are not final, by deployment
	cutOff   error                             // why the leader decides nothing about its apps
}

// bake is the time for which a step has been complete.
type bake struct {
	wave  int
	since time.Time
}

// NewDecider returns a decider that remembers nothing.
func NewDecider() *Decider {
	return &Decider{Baked: map[string]bake{}, advanced: map[string]progress{}, Kept: map[string]time.Time{}, empty: map[string]time.Time{}, overCap: map[string]time.Time{}, rolling: map[string]time.Time{}, analyses: map[string]*analysis{}, retrials: map[string]retrial{}, ailing: map[string]*blame.Watch{}}
}

// Decide returns what should be proposed now, oldest deployment first. Decisions
// are idempotent in effect: the state machine refuses one that came too late.
func (d *Decider) Decide(v raftfsm.View, o Observations) []Decision {
	active := v.Active()
	d.forget(slices.Concat(active, o.watched))
	d.noteRollouts(active, o.Now)
	last := d.published
	d.questions, d.published = nil, published{}
	out := append(absenceDecisions(v, &o), passes(v, &o, active)...)
	for _, dep := range active {
		c := &Deciding{decider: d, View: v, Obs: &o, Dep: dep, goal: goalOf(v, dep)}
		switch {
		case !o.Now.Before(dep.Deadline):
			c.Dep, c.timers = withPresentVerdict(dep, last.verdicts), timersOf(dep, last.timers)
			c.finish(c.deadlineReason())
		case c.displaced():
			c.finish("region " + v.HomeOf(dep.App) + " is now the home of the app with this name, and does not know this deployment: apply the app file and deploy again")
		case dep.IsBuild():
			c.stepBuild()
		case dep.Order == starling.OrderCatchUp:
			c.catchUp()
		case c.rejoinRegions():
		case !c.yieldToStop():
			c.skipAbsentRegions()
			c.step()
		}
		out = append(out, c.out...)
	}
	for _, due := range v.ExpiredBuilds(o.Now) {
		out = append(out, Decision{raftfsm.TypeBuildsExpire, due})
	}
	// One that still needs a build waits for a worker, and those behind it wait too: an
	// app's deployments overtake each other by priority only.
	for _, dep := range v.Startable() {
		if o.Now.Before(dep.Deadline) {
			c := &Deciding{decider: d, View: v, Obs: &o, Dep: dep}
			c.start()
			out = append(out, c.out...)
		}
	}
	return out
}

// forget drops what is remembered of deployments that have ended and are not watched, or have returned to the queue.
func (d *Decider) forget(active []*starling.Deployment) {
	ids := make(map[string]bool, len(active))
	for _, dep := range active {
		ids[dep.ID] = dep.Phase != starling.PhaseQueued
	}
	maps.DeleteFunc(d.Baked, func(id string, _ bake) bool { return !ids[id] })
	maps.DeleteFunc(d.advanced, func(id string, _ progress) bool { return !ids[id] })
	maps.DeleteFunc(d.Kept, func(id string, _ time.Time) bool { return !ids[id] })
	maps.DeleteFunc(d.analyses, func(id string, _ *analysis) bool { return !ids[id] })
	maps.DeleteFunc(d.retrials, func(id string, _ retrial) bool { return !ids[id] })
	maps.DeleteFunc(d.ailing, func(id string, _ *blame.Watch) bool { return !ids[id] })
	maps.DeleteFunc(d.overCap, func(id string, _ time.Time) bool { return !ids[id] })
	maps.DeleteFunc(d.empty, func(id string, _ time.Time) bool { return !ids[id] })
}

// goalOf returns the goal that carries dep, nil while there is none.
func goalOf(v raftfsm.View, dep *starling.Deployment) *starling.Goal {
	if dep.IsBuild() {
		return stagingGoalOf(v, dep)
	}
	if dep.Generation.IsZero() {
		return nil
	}
	g, ok := v.Goal(dep.App)
	if !ok || g.Deployment != dep.ID || g.Generation != dep.Generation {
		return nil
	}
	return g
}

// Deciding is one look at one deployment.
type Deciding struct {
	decider *Decider
	View    raftfsm.View
	Obs     *Observations
	Dep     *starling.Deployment
	goal    *starling.Goal
	out     []Decision
	timers  timers
	found   findings
	verdict *blame.Exclusion // this and the next two are nil until they are needed
	summed  *tally
	waved   *waveStatus
	later   *starling.Deployment // in a watch: that of the goal, if it is not Dep
}

func (c *Deciding) propose(t raftfsm.Type, payload any) {
	c.out = append(c.out, Decision{t, payload})
}

// building takes the job back from a worker that has been silent for a lease.
func (c *Deciding) building() {
	if silent := c.Obs.silence(c.Dep.PhaseAt, c.Obs.Heard[c.Dep.ID]); silent > rpc.LeaseTTL {
		c.propose(raftfsm.TypeJobRequeue, raftfsm.JobRequeue{
			ID: c.Dep.ID, Lease: c.Dep.Lease,
			Reason: "worker " + c.Dep.Worker + " was silent for " + silent.Truncate(time.Second).String(),
		})
	}
}

// commitPlaced commits the regions that have come to hold the artifact. A stop needs none, and its artifact may be lost.
func (c *Deciding) commitPlaced() {
	for _, p := range c.Dep.Regions {
		r, ok := c.report(p.Name)
		if ok && !p.Placed && (r.Placing.Placed || c.Dep.Spec.Deploy.Targets == starling.StoppedTargets) {
			placing := r.Placing
			placing.Name, placing.Placed = p.Name, true
			c.propose(raftfsm.TypePlaced, raftfsm.Placed{ID: c.Dep.ID, Placing: placing})
		}
	}
}

// report is fullReport without the machines that are left behind.
func (c *Deciding) report(region string) (Report, bool) {
	r, ok := c.fullReport(region)
	if ok && len(r.Faults) > 0 {
		r.Counts, r.Faults = c.exclusion().Scope.Apply(r.Counts, region, r.Faults)
	}
	return r, ok
}

// fullReport returns the region's report on this deployment's generation.
func (c *Deciding) fullReport(region string) (Report, bool) {
	r, ok := c.Obs.Reports[reportName(c.Dep)][region]
	return r, ok && r.Generation == c.Dep.Generation
}

func (c *Deciding) advance(to starling.Phase, t tally) {
	a := raftfsm.Advance{ID: c.Dep.ID, From: c.Dep.Phase, To: to, Counts: t.counts, Bytes: t.bytes, Times: c.times()}
	if to == starling.PhaseSucceeded {
		a.Windows, a.Unreachable = c.windows(t.counts, 0), c.unreachableRegions()
		a.EmptyRegions, a.Trial = c.emptyRegions(), true
	}
	c.propose(raftfsm.TypeAdvance, a)
}

func (c *Deciding) finish(reason string) {
	c.end(starling.PhaseFailed, ending{reason: reason}, *c.sum())
}

// checkpoint keeps the counts for readers of history: every 15 seconds at first,
// then ever more rarely, so that a deployment of any length costs some thirty of them.
func (c *Deciding) checkpoint() {
	if c.Dep.Phase == starling.PhaseQueued || c.Dep.Phase == starling.PhaseReplicating || c.Dep.Order == starling.OrderCatchUp {
		return // no machines are counted
	}
	t := c.sum()
	if !t.known || (SameCounts(t.counts, c.Dep.Machines) && t.bytes == c.Dep.Bytes) {
		return
	}
	last := c.decider.Kept[c.Dep.ID]
	for _, at := range []time.Time{c.Dep.PhaseAt, c.Dep.WaveAt, c.Obs.Since} {
		if at.After(last) {
			last = at
		}
	}
	pause := max(CheckpointEvery, c.Obs.Now.Sub(c.Dep.CreatedAt)/8)
	if c.Obs.Now.Sub(last) < pause {
		return
	}
	c.decider.Kept[c.Dep.ID] = c.Obs.Now
	c.propose(raftfsm.TypeCheckpoint, raftfsm.Checkpoint{ID: c.Dep.ID, Counts: t.counts, Bytes: t.bytes, Times: c.times()})
}

func SameCounts(a, b starling.Counts) bool {
	numbers := func(c *starling.Counts) [6]int {
		return [...]int{c.Target, c.Staged, c.Due, c.Healthy, c.Failed, c.Absent}
	}
	sameMachines := slices.Equal(a.Samples, b.Samples) && slices.Equal(a.Distrusted, b.Distrusted)
	return sameMachines && numbers(&a) == numbers(&b) && a.Leaving == b.Leaving && a.Broken == b.Broken
}
