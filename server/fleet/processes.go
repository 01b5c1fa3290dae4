package fleet

import (
	"fmt"
	"maps"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// ProcessWarnings names the processes that have machines of their own in this region, none of which is in service. The
// app's health does not show that, because it counts only live machines. Only the leader knows them.
func (s *Service) ProcessWarnings() (out []starling.Warning) {
	t := s.replica.LeaderTerm()
	if t == nil || !t.State.Cells.Known(t.Now()) {
		return nil
	}
	for _, g := range s.replica.View().Goals() {
		if !g.Deploy.HasProcessTargets() {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(g.Deploy.Processes)) {
			if sel, err := starling.StoredSelector(g.Deploy.ProcessPlacement(name)); err == nil && t.State.Cells.AllOutOfService(sel) {
				out = append(out, starling.Warning{
					Kind: starling.WarningProcess, Subject: g.App,
					Text: fmt.Sprintf("process %s of app %s runs nowhere in the region: all its machines are drained or absent", name, g.App),
					Hint: "`starling node status` lists the machines; start or undrain one, or change the process's targets",
				})
			}
		}
	}
	return out
}

// placementsOf returns an app's selectors. All its processes run only if each selector matches a machine.
func placementsOf(g *starling.Goal) (all starling.AnyOf) {
	names := []string{""}
	if g.Deploy.HasProcessTargets() {
		names = slices.Collect(maps.Keys(g.Deploy.Processes))
	}
	for _, name := range names {
		if sel, err := starling.StoredSelector(g.Deploy.ProcessPlacement(name)); err == nil {
			all = append(all, sel)
		}
	}
	return all
}
