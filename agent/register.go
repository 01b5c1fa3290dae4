package agent

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	registerPoll     = 100 * time.Millisecond // while the release is not healthy
	registerRetryMin = time.Second
	registerRetryMax = time.Minute
)

// balancerState is what the hooks have told load balancers. It belongs to the operation in progress, and then to its
// registration. It is not saved: a new agent runs the register hook again.
type balancerState struct {
	registered []string     // the register hook that has succeeded since the last departure
	owed       balancerHook // the register hook of the release that deregistered, for a successor without one
	endTurn    func()       // see appOps.awaitTurn; nil: the machine has no turn
}

func (b *balancerState) finishTurn() {
	if b.endTurn != nil {
		b.endTurn()
		b.endTurn = nil
	}
}

// registration runs the register hook after an operation, so that a slow start or hook blocks no newer goal.
type registration struct {
	cancel  context.CancelFunc
	done    chan struct{}
	pending atomic.Pointer[string] // the last failure, or ""; nil once it has finished
}

// stop ends a registration, which may be nil, and waits for its hook.
func (r *registration) stop() {
	if r != nil {
		r.cancel()
		<-r.done
	}
}

func (o *appOps) registerHookOf(ctx context.Context, goal *starling.Goal) balancerHook {
	return o.hookOf(ctx, goal, "register hook", goal.Deploy.Hooks.Register)
}

func (o *appOps) needsRegistration(now activeRelease) bool {
	if now.goal == nil || now.svc == nil && o.driverOf(&now.goal.Deploy) != (driver.Files{}) {
		return false
	}
	if argv := now.goal.Deploy.Hooks.Register; len(argv) > 0 {
		return !slices.Equal(argv, o.balancer.registered)
	}
	return o.balancer.owed != nil
}

// startRegistration follows each operation. It returns nil if no hook is due. The machine keeps its turn until the hook
// has succeeded, or else a broken hook would take all machines out of the balancer, one after another.
func (p *app) startRegistration() *registration {
	o, goal, conditions := &p.ops, p.now.goal, p.now.conditions()
	if p.a.hostStopping.Load() || !o.needsRegistration(p.now) {
		o.balancer.finishTurn()
		return nil
	}
	ctx, cancel := context.WithCancel(p.a.run.ctx)
	r := &registration{cancel: cancel, done: make(chan struct{})}
	r.pending.Store(new(""))
	p.a.run.work(func() {
		defer close(r.done)
		defer cancel()
		if o.registerWhenServing(ctx, goal, conditions, func(err error) { r.pending.Store(new(err.Error())); o.notify() }) {
			r.pending.Store(nil)
		}
		o.balancer.finishTurn()
		o.notify()
	})
	return r
}

// registerWhenServing runs the register hook once the release serves, and repeats it until it succeeds. It returns false if ctx ends first.
func (o *appOps) registerWhenServing(ctx context.Context, goal *starling.Goal, c driver.Conditions, failed func(error)) bool {
	for pause := (retry.Backoff{Min: registerRetryMin, Max: registerRetryMax}); awaitServing(ctx, goal, c); {
		hook := o.registerHookOf(ctx, goal)
		inherited := hook == nil // it gets one attempt, because its release may be broken or removed
		if inherited {
			hook = o.balancer.owed
		}
		err := hook(ctx)
		if ctx.Err() != nil {
			break
		}
		if err == nil || inherited {
			o.balancer.registered, o.balancer.owed = goal.Deploy.Hooks.Register, nil
			return true
		}
		if failed(err); pause.Wait(ctx) != nil {
			break
		}
	}
	return false
}

// awaitServing waits until all processes that serve clients are healthy. c is nil for a release without processes.
func awaitServing(ctx context.Context, goal *starling.Goal, c driver.Conditions) bool {
	down := func(p starling.Part) bool { return p.Serves() && c.PartCondition(p.Name()) != driver.Up }
	for parts := goal.Deploy.Parts(); c != nil && slices.ContainsFunc(parts, down); {
		if retry.Sleep(ctx, registerPoll) != nil {
			return false
		}
	}
	return ctx.Err() == nil
}

// unregistered reports whether the register hook has yet to succeed, and its last failure. r may be nil.
func (r *registration) unregistered() (failure string, pending bool) {
	if r != nil {
		if text := r.pending.Load(); text != nil {
			return *text, true
		}
	}
	return "", false
}
