package status

import (
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// explainNodes names the worker of a failed build. If d is in progress, has failed or has left machines behind, it also
// adds the current shortages and wrong clocks in its regions.
func (s *Service) explainNodes(d *starling.Deployment, w *starling.Why) {
	if worker := d.FailedWorker(); worker != "" {
		w.NodeNotes = append(w.NodeNotes, "The build ran on worker "+worker+".")
	}
	t := s.replica.LeaderTerm()
	if t == nil || d.Phase.Terminal() && d.Phase != starling.PhaseFailed && d.Machines.Broken == 0 {
		return
	}
	local := t.State.HostFaults(s.replica.View(), t.Now()).Warnings()
	for i := range local {
		local[i].Region = s.replica.Region
	}
	for _, warning := range append(local, t.State.Dirs.Warnings(t.Now())...) {
		takesPart := warning.Region == d.Home || slices.ContainsFunc(d.Regions, func(p starling.Placing) bool { return p.Name == warning.Region })
		if warning.Kind == starling.WarningHostFault && takesPart {
			w.NodeNotes = append(w.NodeNotes, fmt.Sprintf("In region %s, %s.", warning.Region, warning.Text))
		}
	}
}
