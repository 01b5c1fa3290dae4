package view

import (
	"cmp"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// JobRow has a job's name, schedule, next run, last run and its result.
func JobRow(job *starling.JobStatus) []any {
	next, last, result := "paused", "-", "-"
	if !job.Next.IsZero() {
		next = job.Next.Local().Format("2006-01-02 15:04 MST")
	}
	if run := cmp.Or(job.Running, job.Last); run != nil {
		last, result = run.ID, string(run.State)
	}
	return []any{job.Name, OneLine(job.Schedule + " " + cmp.Or(job.TimeZone, "UTC")), next, last, result}
}

// JobRunRow has a run's ID, state, machine, duration and reason.
func JobRunRow(run *starling.JobRun) []any {
	machine, took, reason := "-", "-", run.Reason
	if run.Machine != "" {
		machine = run.Region + "/" + run.Machine
	}
	if run.State == starling.JobSucceeded || run.State == starling.JobFailed {
		took = run.EndedAt.Sub(run.StartedAt).Round(100 * time.Millisecond).String()
	}
	if reason == "" && run.Actor != "" {
		reason = "started by " + run.Actor
	}
	return []any{run.ID, run.State, machine, took, OneLine(reason)}
}

// JobWarnings describes the jobs whose last run was not successful.
func JobWarnings(all []starling.JobStatus) (warnings []string) {
	for _, job := range all {
		if run := job.Last; run != nil && run.State.Bad() {
			warnings = append(warnings, fmt.Sprintf("%s. See `starling job runs %s %s` and `starling job logs %[2]s %[3]s`", OneLine(run.Problem()), run.App, run.Job))
		}
	}
	return warnings
}
