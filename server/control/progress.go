package control

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/bounds"
)

// Rhythms and bounds of progress.
const (
	ProgressEvery     = 500 * time.Millisecond // that a deployment's progress is looked at
	ProgressEndedFor  = 30 * time.Second       // that the end of a deployment is told
	maxProgressAnswer = 1024                   // deployments in one answer
	maxEstimates      = 8                      // deployments whose stages are estimated at one look: each reads up to 400 records
)

// progressBoard remembers what was last told of each deployment under way, so that
// followers hear changes only, and all hear the same. It lives in a leader's memory, for
// one term.
type progressBoard struct {
	mu      sync.Mutex
	looked  time.Time
	version uint64
	Told    map[string]*toldProgress
	Stages  map[string][]starling.StageEstimate // by deployment under way, as estimated when it was first looked at
}

type toldProgress struct {
	starling.DeploymentProgress
	version uint64
	ended   time.Time // zero: under way
}

func newProgressBoard() *progressBoard {
	return &progressBoard{Told: map[string]*toldProgress{}, Stages: map[string][]starling.StageEstimate{}}
}

// ProgressSince returns what has changed since a version, in order of the changes, and the
// version to ask for next. It looks anew every ProgressEvery at most.
func (r *LeaderState) ProgressSince(v raftfsm.View, version uint64, now time.Time) ([]starling.DeploymentProgress, uint64) {
	b := r.Progress
	b.mu.Lock()
	defer b.mu.Unlock()
	if since := now.Sub(b.looked); since >= ProgressEvery || since < 0 {
		b.looked = now
		r.lookAtProgress(v, now)
	}
	var news []*toldProgress
	for _, t := range b.Told {
		if t.version > version {
			news = append(news, t)
		}
	}
	slices.SortFunc(news, func(x, y *toldProgress) int { return cmp.Compare(x.version, y.version) })
	var out []starling.DeploymentProgress
	for _, t := range news[:min(len(news), maxProgressAnswer)] {
		version = t.version
		out = append(out, t.DeploymentProgress)
	}
	return out, version
}

// lookAtProgress takes in how the deployments homed here stand, and forgets those that
// ended a while ago.
func (r *LeaderState) lookAtProgress(v raftfsm.View, now time.Time) {
	b := r.Progress
	active := map[string]bool{}
	ill := map[string][]starling.Ailment{} // by deployment
	for _, a := range r.AllAilments(v, now) {
		ill[a.Deployment] = append(ill[a.Deployment], a)
	}
	deployments := v.Active()
	b.estimateStages(v, deployments)
	queue := r.forecastBuilds(v, now, func(d *starling.Deployment) []starling.StageEstimate { return b.Stages[d.ID] })
	waitsOf := r.Waits(v, now)
	for _, d := range deployments {
		active[d.ID] = true
		p := r.progressOf(v, d, now)
		p.EndsAt = endsAt(&p, queue.revise(d, b.Stages[d.ID]))
		p.Ailments, p.Waits = ill[d.ID], waitsOf(d)
		p.Obstacle = obstacleOf(p.Waits)
		b.take(p)
	}
	for id, ailments := range ill {
		if d, ok := v.Deployment(id); ok && !active[id] && d.Home == r.Conf.Region {
			p := r.progressOf(v, d, now)
			p.Ailments = ailments
			b.take(p)
			b.Told[id].ended = time.Time{}
		}
	}
	maps.DeleteFunc(b.Stages, func(id string, _ []starling.StageEstimate) bool { return !active[id] })
	for id, t := range b.Told {
		switch d, ok := v.Deployment(id); {
		case active[id], ok && ill[id] != nil:
		case !ok || !t.ended.IsZero() && now.Sub(t.ended) > ProgressEndedFor:
			delete(b.Told, id)
		case t.ended.IsZero():
			b.take(r.progressOf(v, d, now))
			b.Told[id].ended = now
		}
	}
}

// estimateStages estimates up to maxEstimates deployments that have no estimate yet.
func (b *progressBoard) estimateStages(v raftfsm.View, deployments []*starling.Deployment) {
	estimates := 0
	for _, d := range deployments {
		if _, known := b.Stages[d.ID]; !known && estimates < maxEstimates {
			before := PastOf(v, d.App)
			b.Stages[d.ID], _ = before.Stages(d)
			estimates++
		}
	}
}

// take keeps a word if it is news.
func (b *progressBoard) take(p starling.DeploymentProgress) {
	if old := b.Told[p.Deployment]; old != nil {
		same := p
		same.At, same.LeftMS, same.EndsAt = old.At, old.LeftMS, old.EndsAt
		if reflect.DeepEqual(&same, &old.DeploymentProgress) && !queuedEndMoved(&p, old.EndsAt) {
			return
		}
	}
	b.version++
	b.Told[p.Deployment] = &toldProgress{DeploymentProgress: p, version: b.version}
}

// progressOf is how a deployment stands now.
func (r *LeaderState) progressOf(v raftfsm.View, d *starling.Deployment, now time.Time) starling.DeploymentProgress {
	obs := Observations{Now: now, Reports: map[string]map[string]Report{reportName(d): r.HomeReports.Of(reportName(d))}}
	c := &Deciding{View: v, Obs: &obs, Dep: d, goal: goalOf(v, d)}
	p := starling.DeploymentProgress{
		Deployment: d.ID, App: d.App, Home: d.Home, Phase: d.Phase, PhaseAt: d.PhaseAt, CreatedAt: d.CreatedAt, Deadline: d.Deadline,
		Attempt: d.Attempt, Worker: d.Worker, Wave: d.Wave, Waves: len(d.Spec.Deploy.Strategy.Waves), Paused: d.Paused, Reason: d.Reason,
		Machines: d.Machines, Bytes: d.Bytes, At: now.UTC(),
	}
	if !d.Phase.Terminal() {
		if sum := c.tally(); sum.known {
			p.Machines, p.Bytes = sum.counts, sum.bytes
		}
	}
	for _, place := range d.Regions {
		p.Regions = append(p.Regions, c.regionProgress(place))
	}
	if d.Phase == starling.PhaseRollingOut {
		p.Step, p.Remarks = d.StepText(), c.remarks()
	}
	p.LeftMS = p.Left().Milliseconds()
	return p
}

func (c *Deciding) regionProgress(p starling.Placing) starling.RegionProgress {
	out := starling.RegionProgress{Placing: p}
	r, ok := c.report(p.Name)
	if !ok || c.Dep.Phase.Terminal() {
		return out
	}
	if !p.Placed {
		out.ChunksDone, out.ChunksTotal = r.Placing.ChunksDone, r.Placing.ChunksTotal
	}
	n := r.Counts
	out.Heard, out.Bytes, out.Progress = true, r.Bytes, r.Progress
	out.Target, out.Staged, out.Due, out.Healthy, out.Failed, out.Absent = n.Target, n.Staged, n.Due, n.Healthy, n.Failed, n.Absent
	if silent := c.Obs.Now.Sub(r.At); silent >= bounds.RegionSeenWithin {
		out.SilentMS = silent.Truncate(time.Second).Milliseconds()
	}
	return out
}

// DeploymentCells is how the cells of this region stand with the goal of a deployment.
func (r *LeaderState) DeploymentCells(v raftfsm.View, id string, now time.Time) ([]starling.CellProgress, error) {
	d, ok := v.Deployment(id)
	if !ok {
		return nil, fmt.Errorf("deployment %.80q: %w", id, starling.ErrNotFound)
	}
	g := goalOf(v, d)
	if g == nil {
		return []starling.CellProgress{}, nil // not yet, or not any more
	}
	return r.Cells.Progress(g, now), nil
}
