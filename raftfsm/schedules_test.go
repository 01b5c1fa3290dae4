package raftfsm

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// withNightlyJob returns a region whose app web has the job nightly, which is handled through epoch.
func withNightlyJob(t *testing.T) *driver {
	t.Helper()
	d := newDriver(t)
	d.do(TypeAppApply, AppApply{App: starling.App{Name: "web", ID: "first"}})
	d.changeSchedules(ScheduleChange{Set: nightlySchedule()})
	return d
}

func nightlySchedule() *Schedule {
	return &Schedule{App: "web", AppID: "first", Job: "nightly", Key: "daily", Through: epoch}
}

// nightlyRun returns the run that is due some minutes after epoch.
func nightlyRun(minute int, state starling.JobRunState) *starling.JobRun {
	due := epoch.Add(time.Duration(minute) * time.Minute)
	return &starling.JobRun{App: "web", Job: "nightly", ID: starling.JobRunID(due, false), Due: due, State: state}
}

func addNightly(minute int, state starling.JobRunState) ScheduleChange {
	return ScheduleChange{Add: nightlyRun(minute, state)}
}

func endNightly(minute int, state starling.JobRunState) ScheduleChange {
	run := nightlyRun(minute, state)
	run.EndedAt = run.Due.Add(time.Second)
	return ScheduleChange{Update: run}
}

func (d *driver) changeSchedules(changes ...ScheduleChange) {
	d.t.Helper()
	d.do(TypeSchedulesUpdate, SchedulesUpdate{Changes: changes})
}

// runMinutes lists the minutes and states of runs.
func runMinutes(runs []*starling.JobRun) string {
	return joinNames(runs, func(r *starling.JobRun) string { return fmt.Sprintf("%.0f:%s", r.Due.Sub(epoch).Minutes(), r.State) })
}

func TestWhichScheduleChangesApply(t *testing.T) {
	const running, missed, succeeded = starling.JobRunning, starling.JobMissed, starling.JobSucceeded
	type changes = []ScheduleChange
	suspend := ScheduleChange{Set: &Schedule{App: "web", Job: "nightly"}}
	forget := ScheduleChange{Forget: nightlySchedule()}
	ofEarlierApp := &Schedule{App: "web", AppID: "earlier", Job: "nightly", Key: "daily"}
	for name, c := range map[string]struct {
		changes    changes
		runs, open string
	}{
		"a run starts":                      {changes{addNightly(1, "")}, "1:running", "1:running"},
		"the next starts after its end":     {changes{addNightly(1, running), endNightly(1, succeeded), addNightly(2, running)}, "2:running 1:succeeded", "2:running"},
		"runs do not overlap":               {changes{addNightly(1, running), addNightly(2, running)}, "1:running", "1:running"},
		"a run is missed beside an open":    {changes{addNightly(1, running), addNightly(2, missed)}, "2:missed 1:running", "1:running"},
		"a handled time gets no run":        {changes{addNightly(0, running)}, "", ""},
		"a run handles all earlier times":   {changes{addNightly(2, missed), addNightly(1, running)}, "2:missed", ""},
		"an ended run does not change":      {changes{addNightly(1, missed), endNightly(1, succeeded)}, "1:missed", ""},
		"the result of another run":         {changes{addNightly(2, running), endNightly(1, succeeded)}, "2:running", "2:running"},
		"a job that is not in force":        {changes{suspend, addNightly(1, running)}, "", ""},
		"a forgotten job loses its runs":    {changes{addNightly(1, running), forget, forget, addNightly(2, running)}, "", ""},
		"only the same app's is forgotten":  {changes{addNightly(1, running), {Forget: ofEarlierApp}}, "1:running", "1:running"},
		"an earlier app's job does not run": {changes{forget, {Set: ofEarlierApp}, addNightly(1, running)}, "", ""},
		"an empty change":                   {changes{{}}, "", ""},
	} {
		d := withNightlyJob(t)
		d.changeSchedules(c.changes...)
		v := restored(t, d.fsm).View()
		wantEqual(t, name+": runs", runMinutes(v.JobRuns("web", "nightly", 10)), c.runs)
		wantEqual(t, name+": open runs", runMinutes(v.OpenRuns()), c.open)
	}
}

func TestSettingAScheduleChangesOnlyItsKeyAndRaisesItsTime(t *testing.T) {
	d := withNightlyJob(t)
	d.changeSchedules(addNightly(5, starling.JobMissed))
	want := Schedule{App: "web", AppID: "first", Job: "nightly", Key: "hourly", Through: epoch.Add(5 * time.Minute), ReportedAt: d.clock}
	d.changeSchedules(ScheduleChange{Set: &Schedule{App: "web", AppID: "second", Job: "nightly", Key: "hourly", Through: epoch}})
	wantEqual(t, "an earlier time", *d.fsm.View().Schedule("web", "nightly"), want)
	want.Through = epoch.Add(time.Hour)
	d.changeSchedules(ScheduleChange{Set: &want})
	wantEqual(t, "a later time", *d.fsm.View().Schedule("web", "nightly"), want)
}

func TestMalformedScheduleChangesAreNotStored(t *testing.T) {
	d := newDriver(t)
	for _, s := range []*Schedule{{App: "no name", Job: "nightly"}, {App: "web"}, {App: "web", Job: "a\x00b"}} {
		d.changeSchedules(ScheduleChange{Set: s})
	}
	wantEqual(t, "schedules", len(d.fsm.View().Schedules()), 0)
	for n, refused := range map[int]bool{256: false, 257: true} {
		err := d.attempt(TypeSchedulesUpdate, SchedulesUpdate{Changes: make([]ScheduleChange, n)})
		wantEqual(t, fmt.Sprint(n, " changes are refused"), starling.IsInvalid(err), refused)
	}
}

func TestAManualRunLeavesTheScheduleAlone(t *testing.T) {
	d := withNightlyJob(t)
	asked := starling.JobRun{App: "web", Job: "nightly", Due: epoch.Add(-time.Minute), Region: "east", Machine: "m1"}
	before := d.index
	run := d.do(TypeJobStart, JobStart{Run: asked}).JobRun
	want := asked
	want.ID, want.Actor, want.State, want.StartedAt = starling.JobRunID(asked.Due, true), "ann", starling.JobRunning, d.clock
	wantEqual(t, "run", *run, want)
	wantEqual(t, "events", d.eventsSince(before), []string{"app.ran job nightly on east/m1"})
	wantEqual(t, "schedule", d.fsm.View().Schedule("web", "nightly"), nightlySchedule())

	wantError(t, "beside an open run", d.attempt(TypeJobStart, JobStart{Run: *nightlyRun(1, "")}), starling.ErrConflict)
	want.State, want.EndedAt = starling.JobSucceeded, d.clock
	d.changeSchedules(ScheduleChange{Update: &want})
	wantError(t, "the same time again", d.attempt(TypeJobStart, JobStart{Run: asked}), starling.ErrConflict)
	wantError(t, "an unknown app", d.attempt(TypeJobStart, JobStart{Run: starling.JobRun{App: "api", Job: "nightly", Due: epoch}}), starling.ErrNotFound)
	wantEqual(t, "a run without a job is invalid", starling.IsInvalid(d.attempt(TypeJobStart, JobStart{Run: starling.JobRun{App: "web", Due: epoch}})), true)
}

func TestAFailingJobIsReportedOnceAnHour(t *testing.T) {
	d := withNightlyJob(t)
	now := epoch
	for i, c := range []struct {
		name   string
		after  time.Duration // the run before
		result starling.JobRunState
		events int
	}{
		{"a success", time.Minute, starling.JobSucceeded, 0},
		{"the first failure", time.Minute, starling.JobFailed, 1},
		{"a failure within the hour", time.Hour - time.Second, starling.JobFailed, 0},
		{"a failure after an hour", time.Second, starling.JobLost, 1},
		{"a success again", time.Minute, starling.JobSucceeded, 0},
		{"the first failure since then", time.Minute, starling.JobFailed, 1},
	} {
		now = now.Add(c.after)
		d.clock = now
		before := d.index
		d.changeSchedules(addNightly(i+1, starling.JobRunning), endNightly(i+1, c.result))
		wantEqual(t, c.name, len(d.eventsSince(before)), c.events)
	}
}

func TestALostRunThatStaysOpenIsReportedOnce(t *testing.T) {
	d := withNightlyJob(t)
	before, lost := d.index, nightlyRun(1, starling.JobLost)
	lost.Reason = strings.Repeat("x", 301)
	d.changeSchedules(addNightly(1, starling.JobRunning), ScheduleChange{Update: lost})
	d.clock = d.clock.Add(2 * time.Hour)
	d.changeSchedules(ScheduleChange{Update: lost})
	wantEqual(t, "events", d.eventsSince(before), []string{"app.job_failed run 20260102T030100Z of job nightly is lost: " + lost.Reason[:300]})
}

func TestJobsShareTheRunsThatARegionKeeps(t *testing.T) {
	for jobs, kept := range map[int]int{1: 100, 1000: 50, 10_001: 5} {
		d := withNightlyJob(t)
		d.edit(func(x *tx) {
			for i := 1; i < jobs; i++ {
				x.setSchedule(Schedule{App: "web", Job: fmt.Sprint("job", i)})
			}
		})
		changes := []ScheduleChange{addNightly(1, starling.JobRunning)}
		for minute := 2; minute <= 110; minute++ {
			changes = append(changes, addNightly(minute, starling.JobMissed))
		}
		d.changeSchedules(changes...)
		v := d.fsm.View()
		wantEqual(t, fmt.Sprintf("ended runs of one among %d jobs", jobs), len(v.JobRuns("web", "nightly", 200))-1, kept)
		wantEqual(t, "the open run", runMinutes(v.OpenRuns()), "1:running")
		wantEqual(t, "the newest two", runMinutes(v.JobRuns("web", "nightly", 2)), "110:missed 109:missed")
	}
}
