package raftfsm

import (
	"fmt"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// The commands about scheduled jobs.
const (
	TypeSchedulesUpdate Type = "app.schedules_update"
	TypeJobStart        Type = "app.job_start"
)

// LevelSchedules covers both commands, and starling.DeploySpec.Jobs.
const LevelSchedules = 10

// Bounds of scheduled jobs' records.
const (
	MaxScheduleChanges = 256    // in one command
	maxRunsInRegion    = 50_000 // shared equally among the jobs
	minRunsKept        = 5
	maxRunReasonBytes  = 300
	// A job that keeps failing causes one event in this time.
	repeatFailureAfter = time.Hour
)

const (
	tableSchedules = "schedules"
	tableRuns      = "runs"
	byOpen         = "open"
)

// Schedule says how far this region has handled an app's job. Like the runs, it is not mirrored.
type Schedule struct {
	App   string `json:"app"`
	AppID string `json:"app_id,omitempty"`
	Job   string `json:"job"`
	// Key identifies the expression, the time zone and the app's epoch. It is empty while the job is not in force.
	Key string `json:"key,omitempty"`
	// Through only rises. No run that is due until then can be added.
	Through    time.Time `json:"through"`
	ReportedAt time.Time `json:"reported_at,omitzero"` // of the last EventJobFailed since a run succeeded
}

// SchedulesUpdate is the leader's bookkeeping. A change that no longer applies is passed over.
type SchedulesUpdate struct {
	Changes []ScheduleChange `json:"changes"`
}

// ScheduleChange has one of its fields.
type ScheduleChange struct {
	Set    *Schedule `json:"set,omitempty"`
	Forget *Schedule `json:"forget,omitempty"` // with its runs
	// Add is a run that is about to start or was missed. It must be due after the schedule's Through, and one that starts must
	// have no open run before it.
	Add *starling.JobRun `json:"add,omitempty"`
	// Update is the new state of an open run.
	Update *starling.JobRun `json:"update,omitempty"`
}

// JobStart adds a run that a person has asked for. It is refused while the job has an open run. Result: JobRun.
type JobStart struct {
	Run starling.JobRun `json:"run"`
}

func jobKey(app, job string) key { return newKey().str(app).str(job) }

func scheduleTables(s map[string]*tableSchema) {
	table(s, tableSchedules, func(r *row[Schedule]) []byte { return jobKey(r.rec.App, r.rec.Job) }, nil)
	table(s, tableRuns, func(r *row[starling.JobRun]) []byte { return jobKey(r.rec.App, r.rec.Job).str(r.rec.ID) },
		map[string]index[starling.JobRun]{
			byOpen: func(r *row[starling.JobRun]) []byte { return optional(r.rec.Open(), jobKey(r.rec.App, r.rec.Job)) },
		})
}

// Schedules returns all schedules, by app and job.
func (v View) Schedules() []*Schedule { return allRecords[Schedule](v, tableSchedules) }

// Schedule returns that of one job, or nil.
func (v View) Schedule(app, job string) *Schedule {
	s, _ := find(v.schedule(app, job))
	return s
}

// OpenRuns returns the runs that may be in progress, of which a job has at most one.
func (v View) OpenRuns() []*starling.JobRun {
	return records(scan[starling.JobRun](v.reader, tableRuns, byOpen, nil))
}

// OpenRun returns a job's run that may be in progress, or nil.
func (v View) OpenRun(app, job string) *starling.JobRun {
	run, _ := find(v.openRun(app, job))
	return run
}

// JobRuns returns up to limit runs of a job, the newest first.
func (v View) JobRuns(app, job string, limit int) (runs []*starling.JobRun) {
	for r := range scanBack[starling.JobRun](v.reader, tableRuns, byID, jobKey(app, job)) {
		if runs = append(runs, r.rec); len(runs) >= limit {
			break
		}
	}
	return runs
}

func (r reader) schedule(app, job string) *row[Schedule] {
	return get[Schedule](r, tableSchedules, byID, jobKey(app, job))
}

func (r reader) openRun(app, job string) *row[starling.JobRun] {
	return get[starling.JobRun](r, tableRuns, byOpen, jobKey(app, job))
}

func (t *tx) schedulesUpdate(p *SchedulesUpdate) (Result, error) {
	if len(p.Changes) > MaxScheduleChanges {
		return Result{}, starling.Invalidf("changes", "want at most %d", MaxScheduleChanges)
	}
	for _, c := range p.Changes {
		switch {
		case c.Set != nil:
			t.setSchedule(*c.Set)
		case c.Forget != nil:
			t.forgetSchedule(c.Forget)
		case c.Add != nil:
			_ = t.addRun(*c.Add, false) // the leader decides again from the new state
		case c.Update != nil:
			t.updateRun(c.Update)
		}
	}
	return Result{}, nil
}

func (t *tx) jobStart(p *JobStart) (Result, error) {
	if p.Run.State = starling.JobRunning; starling.CheckJobRun(p.Run.Job, starling.JobRunID(p.Run.Due, true)) != nil {
		return Result{}, starling.Invalidf("run", "has no valid job or time")
	}
	if err := t.addRun(p.Run, true); err != nil {
		return Result{}, err
	}
	return Result{JobRun: t.openRun(p.Run.App, p.Run.Job).rec}, nil
}

func (t *tx) setSchedule(next Schedule) {
	if starling.CheckName("app", next.App) != nil || next.Job == "" || strings.ContainsRune(next.Job, 0) {
		return
	}
	old := t.schedule(next.App, next.Job)
	if next.ReportedAt = (time.Time{}); old != nil {
		next.AppID, next.Through, next.ReportedAt = old.rec.AppID, latest(old.rec.Through, next.Through), old.rec.ReportedAt
	}
	put(t, tableSchedules, old, &row[Schedule]{rec: &next})
}

func (t *tx) forgetSchedule(s *Schedule) {
	old := t.schedule(s.App, s.Job)
	if old == nil || old.rec.AppID != s.AppID {
		return
	}
	drop(t, tableSchedules, old)
	for _, r := range collect(scan[starling.JobRun](t.reader, tableRuns, byID, jobKey(s.App, s.Job))) {
		drop(t, tableRuns, r)
	}
}

func (t *tx) addRun(run starling.JobRun, manual bool) error {
	app, err := t.app(run.App)
	if err != nil {
		return err
	}
	run.ID, run.Reason = starling.JobRunID(run.Due, manual), clip(run.Reason, maxRunReasonBytes)
	s, open := t.schedule(run.App, run.Job), t.openRun(run.App, run.Job)
	switch {
	case s == nil || s.rec.Key == "" || s.rec.AppID != app.ID:
		return fmt.Errorf("%w: job %.40q of app %s is not in force", starling.ErrConflict, run.Job, run.App)
	case open != nil && run.State != starling.JobMissed:
		return fmt.Errorf("%w: run %s of job %s has not ended on machine %s", starling.ErrConflict, open.rec.ID, run.Job, open.rec.Machine)
	case !manual && !run.Due.After(s.rec.Through), get[starling.JobRun](t.reader, tableRuns, byID, jobKey(run.App, run.Job).str(run.ID)) != nil:
		return fmt.Errorf("%w: job %s already has a run at that time", starling.ErrConflict, run.Job)
	case run.State == starling.JobMissed:
		run.EndedAt = t.now
	default:
		run.State, run.StartedAt, run.EndedAt = starling.JobRunning, t.now, time.Time{}
	}
	if manual {
		run.Actor = t.actor
		t.emit(starling.Event{Type: starling.EventAppRan, App: run.App, Detail: "job " + run.Job + " on " + run.Region + "/" + run.Machine})
	} else {
		next := *s.rec
		next.Through = run.Due
		put(t, tableSchedules, s, &row[Schedule]{rec: &next})
	}
	put(t, tableRuns, nil, &row[starling.JobRun]{rec: &run})
	t.report(&run)
	t.pruneRuns(run.App, run.Job)
	return nil
}

func (t *tx) updateRun(p *starling.JobRun) {
	old := t.openRun(p.App, p.Job)
	if old == nil || old.rec.ID != p.ID {
		return
	}
	run := *old.rec
	run.State, run.Status, run.EndedAt, run.Reason, run.Deployment = p.State, p.Status, p.EndedAt, clip(p.Reason, maxRunReasonBytes), p.Deployment
	put(t, tableRuns, old, &row[starling.JobRun]{rec: &run})
	if run.State != old.rec.State {
		t.report(&run)
	}
}

// report emits the event of a bad run, unless the job has been failing since a recent one.
func (t *tx) report(run *starling.JobRun) {
	s := t.schedule(run.App, run.Job)
	if s == nil {
		return
	}
	next := *s.rec
	switch {
	case run.State == starling.JobSucceeded && !next.ReportedAt.IsZero():
		next.ReportedAt = time.Time{}
	case run.State.Bad() && t.now.Sub(next.ReportedAt) >= repeatFailureAfter:
		next.ReportedAt = t.now
		t.emit(starling.Event{Type: starling.EventJobFailed, App: run.App, Detail: run.Problem()})
	default:
		return
	}
	put(t, tableSchedules, s, &row[Schedule]{rec: &next})
}

func (t *tx) pruneRuns(app, job string) {
	keep := min(max(maxRunsInRegion/t.table(tableSchedules).Len(), minRunsKept), starling.MaxJobRunsKept)
	all := collect(scan[starling.JobRun](t.reader, tableRuns, byID, jobKey(app, job)))
	for _, r := range all[:max(0, len(all)-keep)] {
		if !r.rec.Open() {
			drop(t, tableRuns, r)
		}
	}
}
