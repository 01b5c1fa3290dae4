package appio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// MachineForJob implements schedule.Machines. A machine with another release, as in a rollout, is the second choice.
func (s *Service) MachineForJob(ctx context.Context, release *starling.Release, job string) (rpc.JobMachine, error) {
	app, err := s.subjectOf(release.App)
	if err != nil {
		return rpc.JobMachine{}, err
	}
	found, _, _, err := s.machinesOf(ctx, app.name, cmp.Or(release.Deploy.Jobs[job].Process, starling.MainProcess), "", "")
	if err != nil {
		return rpc.JobMachine{}, err
	}
	names := make([]string, len(found))
	for i, at := range found {
		names[i] = at.String()
	}
	var second rpc.JobMachine
	var failed error
	for _, name := range starling.Rendezvous(starling.DigestOf([]byte(app.name+"/"+job)), names, maxRunTries) {
		at := found[slices.Index(names, name)]
		deployment, err := s.deploymentWithJob(ctx, app, at, job)
		switch on := (rpc.JobMachine{Region: at.region, Machine: at.machine, Deployment: deployment}); {
		case err != nil:
			failed = err
		case deployment == release.Deployment:
			return on, nil
		case second.Machine == "":
			second = on
		}
	}
	if second.Machine == "" {
		return second, failed
	}
	return second, nil
}

// deploymentWithJob returns the deployment that a machine runs, if it can run a job now. The error quotes no output of the app.
func (s *Service) deploymentWithJob(ctx context.Context, app *subject, at machineRef, job string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, AskWithin)
	defer cancel()
	state, err := s.appState(ctx, app, at)
	switch {
	case err != nil:
		return "", err
	case !state.Well:
		return "", fmt.Errorf("the app is not healthy on machine %s: %w", at, starling.ErrConflict)
	case !slices.Contains(state.Jobs, job):
		return "", fmt.Errorf("machine %s lacks the job, is being drained, or has an agent of 0.7.0: %w", at, starling.ErrConflict)
	}
	return state.Deployment, nil
}

// AskOfJobRun implements schedule.Machines.
func (s *Service) AskOfJobRun(ctx context.Context, run *starling.JobRun, mayStart bool) (*starling.JobRun, error) {
	state, err := askOfRun[starling.JobRun](ctx, s, rpc.RouteMachineJobRun, run, mayStart)
	if !errors.Is(err, starling.ErrNotFound) {
		return state, err
	}
	// A cell may have forgotten a machine that is only cut off, so the roster decides.
	if known, rosterErr := s.appMachinesIn(ctx, run.Region, run.App, "", run.Machine); rosterErr != nil || known.Total+len(known.Dead) > 0 {
		return nil, fmt.Errorf("%w: %s", starling.ErrUnavailable, err.Error())
	}
	return nil, err
}

// JobOutput implements schedule.Machines.
func (s *Service) JobOutput(ctx context.Context, run *starling.JobRun) (*starling.JobOutput, error) {
	out, err := askOfRun[starling.JobOutput](ctx, s, rpc.RouteMachineJobOutput, run, false)
	if errors.Is(err, starling.ErrNotFound) {
		return nil, fmt.Errorf("the run's output was kept on its machine, and is gone: %w", err)
	}
	return out, err
}

func askOfRun[T any](ctx context.Context, s *Service, route string, run *starling.JobRun, mayStart bool) (*T, error) {
	app, err := s.subjectOf(run.App)
	if err != nil {
		return nil, err
	}
	lines, err := s.askMachine(ctx, app, machineRef{run.Region, run.Machine}, route, rpc.JobRunQuery(run, mayStart), nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = lines.Close() }() // only read
	answer := new(T)
	if err := lines.Next(answer); err != nil {
		return nil, err
	}
	return answer, nil
}
