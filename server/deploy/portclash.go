package deploy

import (
	"context"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// clash says in words which port of an app another has; empty: regions know of none.
func clash(regions []string, said map[string]rpc.Readiness) string {
	for _, name := range regions {
		for _, p := range said[name].Taken {
			return fmt.Sprintf("port %d is used by app %s on machine %s in region %s", p.Port, p.App, p.Machine, name)
		}
	}
	return ""
}

const clashHint = "give one of the two apps a different port, or omit the port to get one from the machine's range; or make sure their targets do not overlap"

// refuseClash returns why an app cannot have its ports, nil if regions know of no reason.
func refuseClash(regions []string, said map[string]rpc.Readiness) error {
	if text := clash(regions, said); text != "" {
		return starling.WithHint("deploy.port", clashHint, "%s", text)
	}
	return nil
}

// CheckPorts refuses an app whose ports others have. A region that does not answer has no say.
func (s *Service) CheckPorts(ctx context.Context, v raftfsm.View, name string) error {
	app, ok := v.App(name)
	if !ok || samePorts(v, app) {
		return nil
	}
	regions := s.targetedRegions(v, &app.Deploy)
	return refuseClash(regions, s.ReadinessOf(ctx, regions, &rpc.ReadinessRequest{App: name, Targets: app.Deploy.Targets, Ports: app.Deploy.FixedPorts()}))
}

// samePorts reports whether an app asks for no port that its goal in force does not ask for on the same machines.
func samePorts(v raftfsm.View, app *starling.App) bool {
	ports := app.Deploy.FixedPorts()
	g, ok := v.Goal(app.Name)
	return len(ports) == 0 || ok && !g.Artifact.IsZero() && g.Deploy.Targets == app.Deploy.Targets && slices.Equal(g.Deploy.FixedPorts(), ports)
}
