package deploy

import (
	"context"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// clash describes the first port conflict with another app that a region reported, or returns "".
func clash(regions []string, said map[string]rpc.Readiness) string {
	for _, name := range regions {
		for _, p := range said[name].Taken {
			return fmt.Sprintf("port %d is used by app %s on machine %s in region %s", p.Port, p.App, p.Machine, name)
		}
	}
	return ""
}

const clashHint = "give one of the two apps a different port, or omit the port to get one from the machine's range; or make sure their targets do not overlap"

// portConflictError returns an error if a region reported a port conflict.
func portConflictError(regions []string, said map[string]rpc.Readiness) error {
	if text := clash(regions, said); text != "" {
		return starling.WithHint("deploy.port", clashHint, "%s", text)
	}
	return nil
}

// CheckPorts rejects an app whose ports other apps use. It ignores regions that do not respond.
func (s *Service) CheckPorts(ctx context.Context, v raftfsm.View, name string) error {
	app, ok := v.App(name)
	if !ok || samePorts(v, app) {
		return nil
	}
	regions := s.targetedRegions(v, &app.Deploy)
	return portConflictError(regions, s.ReadinessOf(ctx, regions, &rpc.ReadinessRequest{App: name, Targets: app.Deploy.Placement(), Ports: app.Deploy.FixedPorts()}))
}

// samePorts reports whether an app has no fixed ports, or the same ports and targets as its current goal.
func samePorts(v raftfsm.View, app *starling.App) bool {
	ports := app.Deploy.FixedPorts()
	g, ok := v.Goal(app.Name)
	return len(ports) == 0 || ok && !g.Artifact.IsZero() && g.Deploy.Targets == app.Deploy.Targets && slices.Equal(g.Deploy.FixedPorts(), ports)
}
