package control

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const (
	// maxPlannedBuilds bounds the builds whose own history a plan reads. The rest use the median of all apps.
	maxPlannedBuilds = 32
	// lateBuildHistory is how many of an app's deployments are searched for builds as slow as a late one.
	lateBuildHistory = 20
	// minEndShift is the smallest change of a queued deployment's estimated end that is sent to followers.
	minEndShift = 5 * time.Second
)

// buildForecast predicts when queued builds get a worker: in the order of JobLine, each takes the slot that is free first.
// It ignores signers and architectures, which can change that order. The zero value predicts nothing.
type buildForecast struct {
	now      time.Time
	jobs     []*starling.Deployment
	ahead    func(planned *starling.Deployment) int
	position map[string]int  // in jobs, by ID
	waits    []time.Duration // from now, for each job and for one more after the last
}

func (r *LeaderState) forecastBuilds(v raftfsm.View, now time.Time, stagesOf func(*starling.Deployment) []starling.StageEstimate) buildForecast {
	slots := make([]time.Duration, r.IdleSlots.Load()) // the time until each is free
	late := 0
	for _, d := range v.Active() {
		if d.Phase != starling.PhaseBuilding {
			continue
		}
		total, elapsed := buildTime(stagesOf(d)), now.Sub(d.PhaseAt)
		if elapsed > total {
			var past Past // failed builds count too, since they also held a slot
			if late++; late <= maxPlannedBuilds {
				past.own = v.Deployments(starling.DeploymentFilter{App: d.App, Limit: lateBuildHistory})
			}
			total = past.lateBuildTime(elapsed)
		}
		slots = append(slots, max(total-elapsed, total/10)) // a build holds its slot until it ends
	}
	if len(slots) == 0 {
		return buildForecast{}
	}
	slices.Sort(slots)
	f := buildForecast{now: now, jobs: r.Line.Order(v, nil), position: map[string]int{}, waits: []time.Duration{slots[0]}}
	f.ahead = func(d *starling.Deployment) int { return len(r.Line.Ahead(v, d)) }
	for i, d := range f.jobs {
		end := slots[0] + buildTime(stagesOf(d))
		at, _ := slices.BinarySearch(slots[1:], end)
		slots = slices.Insert(slots[1:], at, end)
		f.position[d.ID], f.waits = i, append(f.waits, slots[0])
	}
	return f
}

// lateBuildTime estimates the whole duration of a build that is past its median: the median of the app's builds that
// took longer than elapsed, or else twice elapsed.
func (p *Past) lateBuildTime(elapsed time.Duration) time.Duration {
	ms, n := p.medianOwn(func(d *starling.Deployment) (int64, bool) {
		return d.Timings.BuildMS, d.Timings.BuildMS > elapsed.Milliseconds()
	})
	if n == 0 {
		return 2 * elapsed
	}
	return time.Duration(ms) * time.Millisecond
}

func buildTime(stages []starling.StageEstimate) time.Duration {
	for _, e := range stages {
		if e.Stage == starling.StageBuild {
			return time.Duration(e.MS) * time.Millisecond
		}
	}
	return 0
}

func needsWorker(d *starling.Deployment) bool {
	return d.Phase == starling.PhaseQueued && d.Artifact.IsZero()
}

// revise returns the stages of d, in which the first is the predicted wait if d finds no free worker.
func (f *buildForecast) revise(d *starling.Deployment, stages []starling.StageEstimate) []starling.StageEstimate {
	if !needsWorker(d) || len(f.waits) == 0 || len(stages) == 0 {
		return stages
	}
	at, listed := f.position[d.ID]
	if !listed {
		if d.ID != "" {
			return stages // it waits for something else, such as another deployment of its app
		}
		at = f.ahead(d)
	}
	wait := f.waits[at]
	if wait == 0 {
		return stages
	}
	if listed {
		wait += f.now.Sub(d.PhaseAt) // a stage counts from its start
	}
	return append([]starling.StageEstimate{{Stage: starling.StageQueued, MS: wait.Milliseconds(), Basis: "queue"}}, stages[1:]...)
}

// PlanWorkerWait revises p, the plan of d, with the time that d would wait for a worker.
func (r *LeaderState) PlanWorkerWait(v raftfsm.View, d *starling.Deployment, p *starling.Plan, now time.Time) {
	if !needsWorker(d) {
		return
	}
	general, read := Past{all: PastOf(v, d.App).all}, 0
	f := r.forecastBuilds(v, now, func(other *starling.Deployment) []starling.StageEstimate {
		past := general
		if read++; read <= maxPlannedBuilds {
			past = PastOf(v, other.App)
		}
		stages, _ := past.Stages(other)
		return stages
	})
	revised := f.revise(d, p.Stages)
	p.Stages, p.TotalMS = revised, p.TotalMS+revised[0].MS-p.Stages[0].MS
}

// queuedEndMoved reports whether followers need a new estimate. Nothing else changes in a queued deployment that would carry one to them.
func queuedEndMoved(p *starling.DeploymentProgress, sent time.Time) bool {
	return p.Phase == starling.PhaseQueued && p.EndsAt.Sub(sent).Abs() > max(minEndShift, p.EndsAt.Sub(p.At)/10)
}
