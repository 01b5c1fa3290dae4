package appio

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// sampledMachines is how many machines of each region are searched for written files.
const sampledMachines = 4

// WrittenFiles implements httpapi.AppIO. It fails only if no machine answers.
func (s *Service) WrittenFiles(ctx context.Context, name, before string) ([]starling.WrittenFiles, error) {
	app, err := s.subjectOf(name)
	if err != nil {
		return nil, err
	}
	machines, _, _, err := s.machinesOf(ctx, name, "", "", "")
	if err != nil {
		return nil, err
	}
	var sample []machineRef
	inRegion := map[string]int{}
	for _, at := range machines {
		if inRegion[at.region]++; inRegion[at.region] <= sampledMachines {
			sample = append(sample, at)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 2*AskWithin)
	defer cancel()
	states, errs := make([]rpc.AppState, len(sample)), make([]error, len(sample))
	var wg sync.WaitGroup
	for i, at := range sample {
		q := rpc.MachineQuery(at.machine, name)
		q.Set(rpc.WrittenBefore, before)
		wg.Go(func() { states[i], errs[i] = s.queryState(ctx, app, at, q) })
	}
	wg.Wait()
	if !slices.Contains(errs, nil) {
		return nil, errors.Join(errs...)
	}
	out := []starling.WrittenFiles{}
	for i, at := range sample {
		for _, w := range states[i].Written {
			w.Region, w.Machine = at.region, at.machine
			out = append(out, w)
		}
	}
	return out, nil
}
