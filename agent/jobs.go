package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/agent/jobrun"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const runsName = "runs" // in an app's directory; see jobrun.Store

// jobs lists the scheduled jobs that this machine can start.
func (g *appSnapshot) jobs() []string {
	if g.running == nil || g.drained {
		return nil
	}
	d := &g.running.Deploy
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d.Jobs)), func(name string) bool {
		_, here := d.Processes[d.Jobs[name].Process]
		return d.Jobs[name].Process != "" && !here
	})
}

func runOf(r *http.Request) (jobrun.Run, error) {
	run := jobrun.Run{Job: r.URL.Query().Get("job"), ID: r.URL.Query().Get("run")}
	return run, starling.CheckJobRun(run.Job, run.ID)
}

// jobRun serves rpc.RouteMachineJobRun.
func (d *appRoutes) jobRun(w http.ResponseWriter, r *http.Request, g *appSnapshot) error {
	run, err := runOf(r)
	if err != nil {
		return err
	}
	timeout, err := time.ParseDuration(r.URL.Query().Get("timeout"))
	if err != nil {
		return starling.Invalidf("timeout", "is not a duration")
	}
	state, err := g.app.ops.runs.Settle(run, func() (*jobrun.Order, error) {
		switch {
		case r.URL.Query().Get("start") != "true":
			return nil, jobrun.Refusal{State: starling.JobMissed, Reason: "it did not reach the machine in time"}
		case !slices.Contains(g.jobs(), run.Job):
			return nil, jobrun.Refusal{State: starling.JobMissed, Reason: "the machine was drained, or its release changed, just before the start"}
		}
		order, err := g.app.ops.jobOrder(r.Context(), g.running, run, timeout)
		if err != nil {
			return nil, err
		}
		return order, errors.Join(r.Context().Err(), d.checkSame(r.Context(), g)) // the secrets may have been slow to arrive
	})
	if err != nil {
		return err
	}
	state.Reason = g.app.ops.vault.Mask(state.Reason)
	_ = rpc.WriteLines(w).Write(state) // the leader asks again
	return nil
}

// jobOutput serves rpc.RouteMachineJobOutput.
func (d *appRoutes) jobOutput(w http.ResponseWriter, r *http.Request, g *appSnapshot) error {
	run, err := runOf(r)
	if err != nil {
		return err
	}
	out, err := g.app.ops.runs.Output(run)
	if err == nil {
		_ = rpc.WriteLines(w).Write(out) // fails only if the caller has disconnected
	}
	return err
}

func (o *appOps) jobOrder(ctx context.Context, goal *starling.Goal, run jobrun.Run, timeout time.Duration) (*jobrun.Order, error) {
	job := goal.Deploy.Jobs[run.Job]
	c, err := o.oneOffCommand(ctx, goal, job.Process, func(env proc.Env) ([]string, error) {
		env["STARLING_JOB"], env["STARLING_RUN"] = run.Job, run.ID
		argv, missing := env.Argv(job.Run)
		if missing != "" {
			return nil, jobrun.Refusal{State: starling.JobFailed, Reason: fmt.Sprintf("its command uses $%s, which is not set", missing)}
		}
		return argv, nil
	})
	if errors.Is(err, starling.ErrConflict) {
		err = jobrun.Refusal{State: starling.JobFailed, Reason: o.vault.Mask(err.Error())}
	}
	return &jobrun.Order{
		Goal: goal, Timeout: timeout, Argv: c.Argv, Dir: c.Dir, Env: c.Env, User: c.User, Limits: c.Limits, Launcher: c.Launcher,
		Secrets: o.vault.SecretLines(), AppLog: o.dir.join(outputName), Logs: goal.Deploy.LogsOrDefault(),
	}, err
}

// endRunsFor stops the running jobs, unless the app only moves to other machines.
func (o *appOps) endRunsFor(ctx context.Context, stop appstate.Stop) {
	switch {
	case stop.Goal == nil:
		o.runs.StopAll(ctx, "its machine was drained, and could wait no longer")
	case stop.Goal.Stopped() || stop.Goal.Artifact.IsZero():
		o.runs.StopAll(ctx, "the app was stopped")
	}
}

// clearSecrets removes the secrets of a stopped app, except those of running jobs.
func (o *appOps) clearSecrets() error {
	if goals := o.runs.Goals(); len(goals) > 0 {
		o.vault.Retain(goals...)
		return nil
	}
	return o.vault.Clear()
}

// clearSecretsAfterRuns removes the secrets that only jobs still needed.
func (p *app) clearSecretsAfterRuns() {
	if p.op != nil {
		return
	}
	running := len(p.ops.runs.Goals()) > 0
	if p.hadRuns && !running && p.state.Record().Running == nil && p.state.Wanted().IsZero() {
		if err := p.ops.vault.Clear(); err != nil {
			p.log.Warn("cannot remove unused secrets from memory", "error", err)
		}
	}
	p.hadRuns = running
}
