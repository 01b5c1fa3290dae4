package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control"
)

func (s *Service) Ailments() []starling.Ailment {
	t := s.replica.LeaderTerm()
	if t == nil {
		return nil
	}
	v := s.replica.View()
	all := t.State.AllAilments(v, t.Now())
	for i, a := range all {
		if a.Rollback != "" && s.gaveUp(v, a.App, true, nil) != "" { // the cause is not in the release
			all[i].Rollback = ""
		}
	}
	return all
}

// ailmentText describes in one sentence why an app is unhealthy.
func ailmentText(a *starling.Ailment, now time.Time) string {
	var nodes, reasons []string // machines with the same reason are named together
	for _, f := range a.Samples {
		reason := strings.TrimSuffix(strings.Join(strings.Fields(f.ReasonWithin(300)), " "), ".")
		if i := slices.Index(reasons, reason); i >= 0 {
			nodes[i] += ", " + f.Node
			continue
		}
		nodes, reasons = append(nodes, f.Node), append(reasons, reason)
	}
	for i := range nodes {
		nodes[i] += ": " + reasons[i]
	}
	return fmt.Sprintf("App %s is unhealthy on %d of %s in %s for %s: %s.", a.App, a.Machines, control.CountMachines(a.Targets), a.Region,
		control.Brief(max(0, now.Sub(a.Since)).Truncate(time.Second)), cmp.Or(strings.Join(nodes, "; "), "no machine details reported"))
}
