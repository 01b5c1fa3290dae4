package agent

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/fault"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// imageStaging tracks the check that a goal's image can start. It is repeated for each goal, because the settings or the
// machine may have changed since the image was fetched.
type imageStaging struct {
	checking *starling.Goal // nil: no check is running
	cancel   context.CancelFunc
	passed   starling.Generation
	noSpace  error // why the check is to be repeated
}

// staged reports whether the goal's release is ready to start.
func (p *app) staged() bool { return p.rec.holds(p.rec.Goal.Artifact) && !p.needsPreflight() }

// needsPreflight reports whether the goal has an image that has neither passed its check, nor runs with the same commands.
func (p *app) needsPreflight() bool {
	g := p.rec.Goal
	if g.Deploy.Container == nil || p.staging.passed == g.Generation {
		return false
	}
	if !p.rec.adoptable(g) {
		return true
	}
	hooks := p.rec.Running.Deploy.Hooks
	return !slices.Equal(hooks.Pre, g.Deploy.Hooks.Pre) || !slices.Equal(hooks.Post, g.Deploy.Hooks.Post)
}

// stageImage starts the check of the goal's image when it is due, and cancels that of an earlier goal.
func (p *app) stageImage() {
	g, s := p.rec.Goal, &p.staging
	switch {
	case s.checking != nil:
		if s.checking.Generation != g.Generation {
			s.cancel()
		}
	case p.wanted().IsZero(), !p.rec.holds(g.Artifact), p.staged(), p.failed():
		s.noSpace = nil
	case s.noSpace == nil || !p.pausing:
		ctx, cancel := context.WithCancel(p.a.run.ctx)
		s.checking, s.cancel = g, cancel
		p.a.run.work(func() {
			defer cancel()
			err := fault.Safely(func() error { return p.ops.preflight(ctx, g) })
			p.a.run.post(imageChecked{p: p, err: cmp.Or(ctx.Err(), err)})
		})
	}
}

// preflight unpacks a goal's image, and checks that each of its processes can start.
func (o *operator) preflight(ctx context.Context, goal *starling.Goal) error {
	if err := o.prepareImage(ctx, goal); err != nil {
		return err
	}
	c, err := o.openImage(goal)
	if err != nil {
		return err
	}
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
		if err == nil && p.Copy == 1 {
			err = c.Preflight(ctx, &p.Goal.Deploy, env["PATH"])
		}
		if err != nil {
			return driver.OfPart(p.Name, err)
		}
	}
	return nil
}

type imageChecked struct {
	light
	p   *app
	err error
}

func (e imageChecked) owner() *app { return e.p }

func (e imageChecked) apply() {
	p, s := e.p, &e.p.staging
	generation := s.checking.Generation
	s.checking, s.noSpace = nil, nil
	switch {
	case errors.Is(e.err, context.Canceled) && p.a.run.ctx.Err() != nil:
		return
	case generation != p.rec.Goal.Generation, errors.Is(e.err, errGone):
	case e.err == nil:
		s.passed = generation
	case isDiskFull(e.err):
		p.log.Error("the image needs disk space; retrying", "generation", generation.String(), "error", e.err)
		s.noSpace = e.err
		p.later()
	default:
		p.log.Error("the image cannot be staged", "generation", generation.String(), "error", e.err)
		p.rec.Failed = p.failureOf(p.rec.Goal, &outcome{err: e.err})
		p.changedRecord()
	}
	p.reconcile()
}
