package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func jobsPath(app string) string { return "/v1/apps/" + url.PathEscape(app) + "/jobs" }

func runsPath(app, job string) string { return jobsPath(app) + "/" + url.PathEscape(job) + "/runs" }

// ScheduledJobs lists the jobs of an app's newest release, by name.
func (c *Client) ScheduledJobs(ctx context.Context, app string) ([]starling.JobStatus, error) {
	return fetch[[]starling.JobStatus](ctx, c, http.MethodGet, jobsPath(app), nil, nil)
}

// JobRuns lists the runs of a scheduled job, the newest first.
func (c *Client) JobRuns(ctx context.Context, app, job string) ([]starling.JobRun, error) {
	return fetch[[]starling.JobRun](ctx, c, http.MethodGet, runsPath(app, job), nil, nil)
}

// StartJob starts a scheduled job now, and does not wait for it. It returns ErrConflict while the job is running.
func (c *Client) StartJob(ctx context.Context, app, job string) (*starling.JobRun, error) {
	return fetch[*starling.JobRun](ctx, c, http.MethodPost, runsPath(app, job), nil, nil)
}

// JobOutput returns what a run has printed so far.
func (c *Client) JobOutput(ctx context.Context, app, job, run string) (*starling.JobOutput, error) {
	return fetch[*starling.JobOutput](ctx, c, http.MethodGet, runsPath(app, job)+"/"+url.PathEscape(run)+"/output", nil, nil)
}
