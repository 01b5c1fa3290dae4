package rpc

import (
	"net/url"
	"strconv"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// A machine's routes for the runs of scheduled jobs. Both take JobRunQuery.
const (
	// RouteMachineJobRun answers with one starling.JobRun. If the machine has no record of the run, it starts it with
	// start=true, and otherwise records it as missed. The request may therefore be repeated.
	RouteMachineJobRun    = "POST /app/v1/job-run"
	RouteMachineJobOutput = "GET /app/v1/job-output" // one starling.JobOutput
)

// JobMachine is a machine that can run a job, with the deployment that it runs.
type JobMachine struct{ Region, Machine, Deployment string }

// JobRunQuery returns the query parameters that select a run on its machine.
func JobRunQuery(run *starling.JobRun, start bool) url.Values {
	q := MachineQuery(run.Machine, run.App)
	q.Set("job", run.Job)
	q.Set("run", run.ID)
	q.Set("timeout", run.Timeout.String())
	q.Set("start", strconv.FormatBool(start))
	return q
}
