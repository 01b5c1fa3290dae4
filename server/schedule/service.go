// Package schedule runs apps' scheduled jobs. The leader of an app's home records each run, and then hands it to one machine.
// Package due makes the decisions, lead.go performs them, and this file answers the API. DESIGN.md has the guarantees.
package schedule

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/config/cron"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/schedule/due"
)

// maxWarnings bounds the failing jobs that Warnings names.
const maxWarnings = 100

// Machines reaches the machines of apps.
type Machines interface {
	// MachineForJob returns a healthy machine whose release has the job. It prefers the same one each time.
	MachineForJob(ctx context.Context, release *starling.Release, job string) (rpc.JobMachine, error)
	// AskOfJobRun returns the state of a run on its machine, which starts it if it may. ErrNotFound: the machine was removed.
	AskOfJobRun(ctx context.Context, run *starling.JobRun, mayStart bool) (*starling.JobRun, error)
	JobOutput(ctx context.Context, run *starling.JobRun) (*starling.JobOutput, error)
}

// Service implements httpapi.Schedules.
type Service struct {
	replica  *replica.Replica
	machines Machines
}

// New returns a service.
func New(r *replica.Replica, machines Machines) *Service {
	return &Service{replica: r, machines: machines}
}

func (s *Service) app(name string) (raftfsm.View, *starling.App, error) {
	v := s.replica.View()
	app, ok := v.App(name)
	if !ok {
		return v, nil, fmt.Errorf("app %.80q: %w", name, starling.ErrNotFound)
	}
	return v, app, nil
}

// runsOf omits the runs of a deleted app of the same name.
func runsOf(v raftfsm.View, app *starling.App, job string, limit int) []*starling.JobRun {
	if s := v.Schedule(app.Name, job); s == nil || s.AppID != app.ID {
		return nil
	}
	return v.JobRuns(app.Name, job, limit)
}

// lastOf returns a job's newest run that is not running, or nil.
func lastOf(v raftfsm.View, app *starling.App, job string) *starling.JobRun {
	for _, run := range runsOf(v, app, job, 2) {
		if run.State != starling.JobRunning {
			return run
		}
	}
	return nil
}

// Jobs implements httpapi.Schedules.
func (s *Service) Jobs(name string) ([]starling.JobStatus, error) {
	v, app, err := s.app(name)
	if err != nil {
		return nil, err
	}
	all := []starling.JobStatus{}
	rel, stopped := due.Released(v, app)
	if rel == nil {
		return all, nil
	}
	for _, job := range slices.Sorted(maps.Keys(rel.Deploy.Jobs)) {
		status := starling.JobStatus{Name: job, ScheduledJob: rel.Deploy.Jobs[job], Last: lastOf(v, app, job)}
		if run := v.OpenRun(name, job); run != nil && run.State == starling.JobRunning {
			status.Running = run
		}
		if schedule, err := cron.Parse(job, &status.ScheduledJob); err == nil && !stopped {
			status.Next = schedule.Next(s.replica.StateTime())
		}
		all = append(all, status)
	}
	return all, nil
}

func errNoJob(app, job string) error {
	return starling.Advise(fmt.Errorf("job %.40q of app %s: %w", job, app, starling.ErrNotFound),
		"starling job list %s shows the jobs of its release; a new job needs a deployment", app)
}

// JobRuns implements httpapi.Schedules.
func (s *Service) JobRuns(name, job string) ([]*starling.JobRun, error) {
	v, app, err := s.app(name)
	if err != nil {
		return nil, err
	}
	runs := runsOf(v, app, job, starling.MaxJobRunsKept)
	if rel, _ := due.Released(v, app); runs == nil && (rel == nil || rel.Deploy.Jobs[job].Run == nil) {
		return nil, errNoJob(name, job)
	}
	return append([]*starling.JobRun{}, runs...), nil
}

// JobOutput implements httpapi.Schedules.
func (s *Service) JobOutput(ctx context.Context, app, job, id string) (*starling.JobOutput, error) {
	runs, err := s.JobRuns(app, job)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(runs, func(r *starling.JobRun) bool { return r.ID == id })
	switch {
	case i < 0:
		return nil, starling.Advise(fmt.Errorf("run %.40q of job %s: %w", id, job, starling.ErrNotFound), "starling job runs %s %s lists them", app, job)
	case runs[i].State == starling.JobMissed:
		return nil, fmt.Errorf("%w: there is no output, because %s", starling.ErrConflict, runs[i].Problem())
	}
	return s.machines.JobOutput(ctx, runs[i])
}

// StartJob implements httpapi.Schedules.
func (s *Service) StartJob(ctx context.Context, actor, name, job string) (*starling.JobRun, error) {
	v, app, err := s.app(name)
	if err != nil {
		return nil, err
	}
	rel, stopped := due.Released(v, app)
	switch {
	case rel == nil || rel.Deploy.Jobs[job].Run == nil:
		return nil, errNoJob(name, job)
	case stopped:
		return nil, starling.Advise(fmt.Errorf("app %s is stopped: %w", name, starling.ErrConflict), "start it first: starling app start %s", name)
	}
	s.awaitSchedule(ctx, name, job)
	on, err := s.machines.MachineForJob(ctx, rel, job)
	if err != nil {
		return nil, err
	}
	start := due.Start{App: name, Name: job, Due: s.replica.StateTime().UTC().Truncate(time.Second), Release: rel}
	run := start.On(on.Region, on.Machine, on.Deployment)
	res, err := s.replica.Propose(ctx, actor, raftfsm.TypeJobStart, raftfsm.JobStart{Run: *run})
	return res.JobRun, err
}

// awaitSchedule gives the leader the time to put a job in force whose deployment has just ended.
func (s *Service) awaitSchedule(ctx context.Context, app, job string) {
	ctx, cancel := context.WithTimeout(ctx, 2*maxRest)
	defer cancel()
	for {
		if schedule := s.replica.View().Schedule(app, job); schedule != nil && schedule.Key != "" || retry.Sleep(ctx, roundEvery/10) != nil {
			return
		}
	}
}

// LastRuns returns the newest run that is not running of each job in force here. Only the leader has any.
func (s *Service) LastRuns() (runs []*starling.JobRun) {
	if s.replica.LeaderTerm() == nil {
		return nil
	}
	v := s.replica.View()
	for _, schedule := range v.Schedules() {
		if app, ok := v.App(schedule.App); ok && schedule.Key != "" {
			if run := lastOf(v, app, schedule.Job); run != nil {
				runs = append(runs, run)
			}
		}
	}
	return runs
}

// Warnings names the jobs whose last run was not successful.
func (s *Service) Warnings() (out []starling.Warning) {
	for _, run := range s.LastRuns() {
		if run.State.Bad() && len(out) < maxWarnings {
			out = append(out, starling.Warning{
				Kind: starling.WarningJob, Subject: run.App, Text: "app " + run.App + ": " + run.Problem(),
				Hint: fmt.Sprintf("`starling job logs %s %s` shows its output, and `starling job run %[1]s %[2]s` starts it again", run.App, run.Job),
			})
		}
	}
	return out
}
