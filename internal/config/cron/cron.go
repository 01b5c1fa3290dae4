// Package cron computes when scheduled jobs are due.
//
// A schedule with * in its hour field follows elapsed time, so it keeps its pace when clocks change. Any other one names times
// of day: a time that occurs twice is due the first time, and one that is skipped is due when the clock jumps.
package cron

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	gocron "github.com/netresearch/go-cron"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	maxExpressionBytes = 200
	// These bound a search. February 29 can be eight years away.
	maxYears, maxOffsetChanges = 9, 64
	// classic is the syntax of crontab(5), in which either of two day fields may match.
	classic = gocron.Minute | gocron.Hour | gocron.Dom | gocron.Month | gocron.Dow | gocron.DowOrDom | gocron.StepWildcard
)

var macros = map[string]string{
	"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@weekly": "0 0 * * 0", "@monthly": "0 0 1 * *", "@yearly": "0 0 1 1 *",
}

// Schedule is a cron expression in a time zone.
type Schedule struct {
	expression gocron.Schedule // evaluated on the wall clock, as if that were UTC
	zone       *time.Location
	everyHour  bool
}

// Parse returns a job's schedule, or a starling.FieldError.
func Parse(name string, job *starling.ScheduledJob) (*Schedule, error) {
	field := "deploy.job." + name
	zone, err := time.LoadLocation(job.TimeZone)
	if err != nil || zone == time.Local {
		return nil, starling.Invalidf(field+".time_zone", "%.40q is not a known time zone: use a name like Europe/Berlin or UTC", job.TimeZone)
	}
	s, err := parse(job.Schedule, zone)
	if err != nil {
		return nil, starling.Invalidf(field+".schedule", "%.80q: %v", job.Schedule, err)
	}
	return s, nil
}

func parse(text string, zone *time.Location) (*Schedule, error) {
	if expanded, ok := macros[strings.TrimSpace(text)]; ok {
		text = expanded
	}
	fields := strings.Fields(text)
	if len(fields) != 5 || len(text) > maxExpressionBytes {
		return nil, errors.New("want five fields: minute, hour, day of the month, month and day of the week")
	}
	expression, err := gocron.MustNewParser(classic).WithMaxSearchYears(maxYears).Parse(text)
	if err != nil {
		return nil, err
	}
	if expression.Next(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)).IsZero() {
		return nil, errors.New("no such day exists")
	}
	return &Schedule{expression: expression, zone: zone, everyHour: fields[1] == "*"}, nil
}

// Check validates the schedules of a spec.
func Check(d *starling.DeploySpec) error {
	for _, name := range slices.Sorted(maps.Keys(d.Jobs)) {
		if _, err := Parse(name, new(d.Jobs[name])); err != nil {
			return err
		}
	}
	return nil
}

// Next returns the first time after t at which the job is due, in UTC. It is zero if there is none.
func (s *Schedule) Next(t time.Time) time.Time {
	// Each round searches one period in which the zone's offset is constant.
	within := t
	for range maxOffsetChanges {
		start, end := within.In(s.zone).ZoneBounds()
		offset := s.offsetAt(within)
		after := t.Add(offset) // on the wall clock
		if !start.IsZero() {
			justBefore := start.Add(-time.Second)
			opening := justBefore.Add(offset)
			if !s.everyHour { // continue where the wall clock was
				opening = justBefore.Add(s.offsetAt(justBefore))
			}
			if t.Before(start) || opening.After(after) {
				after = opening
			}
		}
		wall := s.expression.Next(after.UTC())
		if wall.IsZero() {
			break
		}
		due := wall.Add(-offset)
		if due.Before(start) {
			due = start
		}
		if end.IsZero() || due.Before(end) {
			return due.UTC()
		}
		within = end
	}
	return time.Time{}
}

func (s *Schedule) offsetAt(t time.Time) time.Duration {
	_, seconds := t.In(s.zone).Zone()
	return time.Duration(seconds) * time.Second
}
