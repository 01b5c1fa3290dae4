package appio

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	cleanAtOnce       = 32
	cleanWithin       = 20 * time.Second // machines finish a removal that takes longer
	maxCleaningErrors = 10
)

// Clean implements httpapi.AppIO.
func (s *Service) Clean(ctx context.Context, name, region, machine string) (*starling.Cleaning, error) {
	app, err := s.subjectOf(name)
	if err != nil {
		return nil, err
	}
	machines, total, silent, err := s.machinesOf(ctx, name, "", region, machine)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, cleanWithin)
	defer cancel()
	errs := make([]error, len(machines))
	var asking errgroup.Group
	asking.SetLimit(cleanAtOnce)
	for i, at := range machines {
		asking.Go(func() error {
			errs[i] = s.cleanMachine(ctx, app, at)
			return nil
		})
	}
	_ = asking.Wait() // the errors are in errs
	out := &starling.Cleaning{Machines: total}
	for _, region := range silent {
		out.Errors = append(out.Errors, "no response from region "+region)
	}
	for _, err := range errs {
		if err == nil {
			out.Cleaned++
		} else if len(out.Errors) < maxCleaningErrors {
			out.Errors = append(out.Errors, starling.Clip(err.Error(), starling.MaxReasonBytes))
		}
	}
	return out, nil
}

func (s *Service) cleanMachine(ctx context.Context, app *subject, at machineRef) error {
	if _, err := s.appState(ctx, app, at); err != nil { // it refuses another app of that name
		return err
	}
	lines, err := s.askMachine(ctx, app, at, rpc.RouteMachineClean, rpc.MachineQuery(at.machine, app.name), nil)
	if err != nil {
		return err
	}
	defer func() { _ = lines.Close() }() // only read
	var state rpc.Cleaning
	for !state.Done && err == nil {
		err = lines.Next(&state)
	}
	if state.Error != "" {
		err = errors.New(state.Error)
	}
	if err != nil {
		return fmt.Errorf("machine %s: %w", at, err)
	}
	return nil
}
