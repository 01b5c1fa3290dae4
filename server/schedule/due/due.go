// Package due decides which runs of scheduled jobs start, and which are missed or lost. It does no I/O and reads no clock.
// ../DESIGN.md has the reasons for its rules.
package due

import (
	"cmp"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/internal/config/cron"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// forgetAfter is how long the runs of a job are kept once no release has it.
const forgetAfter = 7 * 24 * time.Hour

// Job names a scheduled job.
type Job struct{ App, Name string }

// JobOf returns the job of a run.
func JobOf(run *starling.JobRun) Job { return Job{run.App, run.Job} }

// Start is a run that is due, and needs a machine.
type Start struct {
	Job
	Due     time.Time
	Release *starling.Release
}

// On returns the record of the run on a machine.
func (s *Start) On(region, machine, deployment string) *starling.JobRun {
	spec := s.Release.Deploy.Jobs[s.Name]
	return &starling.JobRun{
		App: s.App, Job: s.Name, Due: s.Due, State: starling.JobRunning,
		Region: region, Machine: machine, Deployment: deployment, Timeout: starling.Duration(spec.TimeoutOrDefault()),
	}
}

// Plan is what the leader does next.
type Plan struct {
	Changes []raftfsm.ScheduleChange
	Starts  []Start
	// Wake is when the first run is or was due. Until then, only a change of the state gives another plan. Zero: never.
	Wake time.Time
}

// Planner plans for one term of a leader. The zero value is ready to use. It is not safe for concurrent use.
type Planner struct {
	jobs map[Job]*memory
}

// memory spares the evaluation of a schedule, and holds the reason why its next run has not started.
type memory struct {
	key      string
	through  time.Time
	schedule *cron.Schedule // nil: this server cannot read it
	next     time.Time
	obstacle string
}

// Obstructed notes why a run cannot start now.
func (p *Planner) Obstructed(s *Start, why string) {
	if m := p.jobs[s.Job]; m != nil && m.next.Equal(s.Due) {
		m.obstacle = why
	}
}

// Released returns the release whose jobs this region runs for an app, or nil. They pause while the app is stopped.
func Released(v raftfsm.View, app *starling.App) (rel *starling.Release, stopped bool) {
	rel, ok := v.Release(app.Name)
	if !ok || len(rel.Deploy.Jobs) == 0 || app.Home != v.Region() || app.Moving() {
		return nil, false
	}
	goal, ok := v.Goal(app.Name)
	return rel, rel.Deploy.Targets == starling.StoppedTargets || ok && goal.Stopped()
}

// Plan returns what is due in a state.
func (p *Planner) Plan(v raftfsm.View, now time.Time) (plan Plan) {
	known := p.jobs
	p.jobs = make(map[Job]*memory, len(known))
	for _, app := range v.Apps() {
		rel, stopped := Released(v, app)
		if rel == nil {
			continue
		}
		for name, spec := range rel.Deploy.Jobs {
			job, key := Job{app.Name, name}, "stopped"
			if !stopped {
				key = fmt.Sprint(app.CurrentEpoch(), " ", spec.TimeZone, " ", spec.Schedule)
			}
			m := cmp.Or(known[job], &memory{})
			p.jobs[job] = m
			switch s := v.Schedule(app.Name, name); {
			case s != nil && s.AppID != app.ID: // retire forgets it first
			case s == nil || s.Key != key:
				plan.change(raftfsm.ScheduleChange{Set: &raftfsm.Schedule{App: app.Name, AppID: app.ID, Job: name, Key: key, Through: now}})
			case !stopped:
				m.follow(s, &spec)
				plan.advance(v, Start{Job: job, Release: rel}, m, now)
			}
		}
	}
	p.retire(v, &plan, now)
	return plan
}

func (plan *Plan) change(c raftfsm.ScheduleChange) { plan.Changes = append(plan.Changes, c) }

func (m *memory) follow(s *raftfsm.Schedule, spec *starling.ScheduledJob) {
	if m.key == s.Key && m.through.Equal(s.Through) {
		return
	}
	if m.key != s.Key {
		m.schedule, _ = cron.Parse(s.Job, spec) // it was checked when it was applied
	}
	if m.key, m.through, m.obstacle, m.next = s.Key, s.Through, "", (time.Time{}); m.schedule != nil {
		m.next = m.schedule.Next(s.Through)
	}
}

// advance records the runs whose time has passed, or else starts the one that is due.
func (plan *Plan) advance(v raftfsm.View, start Start, m *memory, now time.Time) {
	if !m.next.IsZero() && (plan.Wake.IsZero() || m.next.Before(plan.Wake)) {
		plan.Wake = m.next
	}
	var missed []time.Time
	for start.Due = m.next; !start.Due.IsZero() && !start.Due.After(now); {
		following := m.schedule.Next(start.Due)
		if now.Sub(start.Due) < starling.JobStartWindow && (following.IsZero() || following.After(now)) {
			break
		}
		missed, start.Due = append(missed[max(0, len(missed)+1-starling.MaxJobRunsKept):], start.Due), following
	}
	for _, due := range missed {
		why := cmp.Or(m.obstacle, "the app's home had no working leader")
		plan.change(raftfsm.ScheduleChange{Add: &starling.JobRun{App: start.App, Job: start.Name, Due: due, State: starling.JobMissed, Reason: why}})
	}
	if len(missed) > 0 || start.Due.IsZero() || start.Due.After(now) {
		return
	}
	switch open := v.OpenRun(start.App, start.Name); {
	case open == nil:
		plan.Starts = append(plan.Starts, start)
	case open.State == starling.JobLost:
		m.obstacle = fmt.Sprintf("run %s may still be running on machine %s; if that is gone, run `starling node remove %[2]s`", open.ID, open.Machine)
	default:
		m.obstacle = "run " + open.ID + " was still running"
	}
}

// retire ends the schedules that are not in force, and forgets those of deleted apps and long-removed jobs.
func (p *Planner) retire(v raftfsm.View, plan *Plan, now time.Time) {
	for _, s := range v.Schedules() {
		switch app, ok := v.App(s.App); {
		case !ok || app.ID != s.AppID, s.Key == "" && now.Sub(s.Through) > forgetAfter && p.jobs[Job{s.App, s.Job}] == nil:
			plan.change(raftfsm.ScheduleChange{Forget: s})
		case s.Key != "" && p.jobs[Job{s.App, s.Job}] == nil:
			plan.change(raftfsm.ScheduleChange{Set: &raftfsm.Schedule{App: s.App, AppID: s.AppID, Job: s.Job, Through: now}})
		}
	}
}
