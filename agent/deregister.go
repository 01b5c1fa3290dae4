package agent

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/fault"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// causeDeregistering is the cause of the remark during deregister_delay.
const causeDeregistering starling.Cause = "deregistering"

// balancerHook runs a release's deregister or register hook. It logs a failure, also in the app's output.
type balancerHook func(context.Context) error

// hookOf prepares a hook of a release; nil if argv is empty. The hook keeps that release's ports, even after the next one has got others.
func (o *appOps) hookOf(ctx context.Context, goal *starling.Goal, name string, argv []string) balancerHook {
	if len(argv) == 0 {
		return nil
	}
	var spec *driver.Spec
	secrets, specErr := o.vault.FetchWithin(ctx, goal, time.Second)
	if specErr == nil {
		spec, specErr = o.specOf(goal, secrets)
	}
	return func(ctx context.Context) error {
		err := specErr
		if err != nil {
			err = fmt.Errorf("%s: %w", name, err)
		} else {
			err = fault.Safely(func() error { return o.driverOf(&goal.Deploy).Exec(ctx, spec, driver.Hook{Name: name, Argv: argv}) })
		}
		if err = o.vault.MaskError(err); err != nil && ctx.Err() == nil {
			o.log.Error("a hook failed", "error", err)
			fmt.Fprintf(o.out, "starling: %v\n", err)
		}
		return err
	}
}

// departure is how a release leaves the load balancers before a planned stop.
type departure struct {
	was                  activeRelease
	deregister, register balancerHook
	delay                time.Duration // zero: no load balancer is known, or the delay is overridden
}

// departureOf prepares the departure of what runs. next is the goal that asks for it: nil in a drain or shutdown.
func (o *appOps) departureOf(ctx context.Context, was activeRelease, next *starling.Goal) departure {
	if was.goal == nil {
		return departure{}
	}
	spec := &was.goal.Deploy
	d := departure{was: was, deregister: o.hookOf(ctx, was.goal, "deregister hook", spec.Hooks.Deregister), register: o.registerHookOf(ctx, was.goal)}
	switch {
	case next == nil:
		d.delay = spec.DeregisterDelay.D()
	case !next.AtOnce:
		d.delay = cmp.Or(next.Deploy.DeregisterDelay, spec.DeregisterDelay).D()
		if d.delay == 0 && spec.HasHosts() && next.Deploy.Strategy.MaxUnavailable != "" { // other machines serve meanwhile
			d.delay = ingressDelay
		}
	}
	return d
}

func (d *departure) configured() bool { return d.deregister != nil || d.delay > 0 }

// depart leaves the endpoint list and runs the deregister hook, whose failure does not prevent the stop. It then lets the release
// serve for the delay, or for byDefault if none is set. It returns early if ctx ends.
func (o *appOps) depart(ctx context.Context, d departure, byDefault time.Duration) {
	wait := byDefault
	if d.delay > 0 && !o.hasClients(d.was) { // before the hook, which may make probes fail
		d.delay, wait = 0, 0
	}
	o.serves(nil, nil)
	o.balancer.registered = nil
	failure := ""
	if d.deregister != nil {
		o.balancer.owed = d.register
		if err := d.deregister(ctx); err != nil {
			failure = "; " + err.Error()
		}
	}
	if d.delay > 0 {
		wait = d.delay
		o.remark(causeDeregistering, fmt.Sprintf("serving for %s while load balancers remove the machine (deregister_delay)%s", wait, failure))
		defer o.remark(causeDeregistering, "")
	}
	_ = retry.Sleep(ctx, wait) // the caller looks at ctx
}

// hasClients reports whether a delay before a release's stop can help any client.
func (o *appOps) hasClients(was activeRelease) bool {
	hasServer := slices.ContainsFunc(was.goal.Deploy.Parts(), func(p starling.Part) bool { return p.Serves() })
	return hasServer && !onlyErrors(o.native.Requests().Report().Of(was.goal.Deployment).Recent) && !o.servesNothing(was, false)
}

// departOnce takes the previous release out of the load balancers before it stops, unless that was done already.
// It fails if the activation was interrupted, and that release is to stay.
func (a *activation) departOnce(ctx context.Context) error {
	if a.departed {
		return nil
	}
	departing, cancel := context.WithCancel(a.life)
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		if !a.keepsRestored(ctx) {
			cancel()
		}
	})()
	a.departed = true
	a.depart(departing, a.departure, 0)
	if departing.Err() != nil {
		return cmp.Or(context.Cause(ctx), departing.Err())
	}
	return nil
}
