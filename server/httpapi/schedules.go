package httpapi

import (
	"context"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Schedules runs apps' scheduled jobs.
type Schedules interface {
	// Jobs lists the jobs of an app's newest release, by name.
	Jobs(app string) ([]starling.JobStatus, error)
	// JobRuns lists the runs that are kept, the newest first.
	JobRuns(app, job string) ([]*starling.JobRun, error)
	// JobOutput asks a run's machine for its output.
	JobOutput(ctx context.Context, app, job, run string) (*starling.JobOutput, error)
	// StartJob records a run, which its machine then starts.
	StartJob(ctx context.Context, actor, app, job string) (*starling.JobRun, error)
}

type (
	jobsRead struct {
		App string `path:"app"`
	}
	jobNamed struct {
		App string `path:"app"`
		Job string `path:"job" pattern:"^[a-z][a-z0-9-]{0,31}$"`
	}
	jobRunNamed struct {
		App string `path:"app"`
		Job string `path:"job" pattern:"^[a-z][a-z0-9-]{0,31}$"`
		Run string `path:"run"`
	}
)

func (a *api) registerSchedules() {
	register(a, route{
		method: http.MethodGet, path: "/v1/apps/{app}/jobs", id: "list-scheduled-jobs", summary: "List the scheduled jobs of an app's newest release",
		role: starling.ACLViewer, place: atApp, demand: needsInspect((*api).onApp),
	}, func(_ context.Context, in *jobsRead) (*answer[[]starling.JobStatus], error) {
		all, err := a.Schedules.Jobs(in.App)
		return &answer[[]starling.JobStatus]{a.State.Leader().Index, all}, err
	})
	register(a, route{
		method: http.MethodGet, path: "/v1/apps/{app}/jobs/{job}/runs", id: "list-job-runs", summary: "List a scheduled job's runs, the newest first",
		role: starling.ACLViewer, place: atApp, demand: needsInspect((*api).onApp),
	}, func(_ context.Context, in *jobNamed) (*answer[[]*starling.JobRun], error) {
		all, err := a.Schedules.JobRuns(in.App, in.Job)
		return &answer[[]*starling.JobRun]{a.State.Leader().Index, all}, err
	})
	register(a, route{
		method: http.MethodPost, path: "/v1/apps/{app}/jobs/{job}/runs", id: "start-job", summary: "Start a scheduled job now, unless it is running",
		role: starling.ACLDeployer, place: atApp, demand: needsAct(starling.ActRun, (*api).onApp),
	}, func(ctx context.Context, in *jobNamed) (*answer[*starling.JobRun], error) {
		run, err := a.Schedules.StartJob(ctx, callOf(ctx).actor, in.App, in.Job)
		return &answer[*starling.JobRun]{a.State.Leader().Index, run}, err
	})
	register(a, route{
		method: http.MethodGet, path: "/v1/apps/{app}/jobs/{job}/runs/{run}/output", id: "read-job-output", summary: "Read what a run has printed so far",
		role: starling.ACLViewer, place: atApp, demand: needsInspect((*api).onApp),
	}, func(ctx context.Context, in *jobRunNamed) (*answer[*starling.JobOutput], error) {
		out, err := a.Schedules.JobOutput(ctx, in.App, in.Job, in.Run)
		return &answer[*starling.JobOutput]{a.State.Leader().Index, out}, err
	})
}
