package agent

import (
	"context"
	"errors"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/fault"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// checkImage has a worker check that a goal's image can start, and store its assets.
func (p *app) checkImage(e appstate.CheckImage) {
	ctx, cancel := context.WithCancel(p.a.run.ctx)
	p.cancelCheck = cancel
	p.async(func() appstate.Event {
		defer cancel()
		err := fault.Safely(func() error {
			if err := p.ops.preflight(ctx, e.Goal, e.Serving); err != nil {
				return err
			}
			return p.ops.prepareAssets(ctx, e.Goal)
		})
		return appstate.ImageChecked{Problem: problemOf(err), Interrupted: ctx.Err() != nil || errors.Is(err, errGone)}
	})
}

// preflight unpacks a goal's image, if it has one, and checks that each of its processes can start. It starts no
// trial container if the release serving, which may be nil, keeps its clients until the real one is healthy.
func (o *appOps) preflight(ctx context.Context, goal, serving *starling.Goal) error {
	if err := o.prepareImage(ctx, goal); err != nil || goal.Deploy.Container == nil {
		return err
	}
	c, err := o.openImage(goal)
	if err != nil {
		return err
	}
	old := o.containerOf(serving)
	overlaps := old != nil && old.HostUID() == c.HostUID() && old.ExclusiveVolume()+c.ExclusiveVolume() == ""
	// Secrets and ports are not taken before the activation, so variables are checked with placeholders.
	secrets := map[string]string{starling.SecretsDirVariable: ""}
	for _, name := range goal.Deploy.Secrets {
		secrets[name] = ""
	}
	parts, _ := o.partsWith(goal, o.baseOf(goal, secrets), appPorts{}) // EnvWith returns each part's error
	for _, p := range parts {
		ports := map[string]int{"": 1}
		for name := range p.Goal.Deploy.Ports {
			ports[name] = 1
		}
		if !p.Main {
			p.Goal.Deploy.Hooks = starling.Hooks{} // they run in the main part's environment
		}
		env, err := p.EnvWith(ports)
		switch {
		case err != nil, p.Copy > 1:
		case overlaps:
			err = c.CheckCommand(&p.Goal.Deploy)
		default:
			err = c.Preflight(ctx, &p.Goal.Deploy, env["PATH"])
		}
		if err != nil {
			return driver.OfPart(p.Name, err)
		}
	}
	return nil
}
