package native

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/base/retry"
)

// replacement is a switch in which the new release starts while the previous one serves.
type replacement struct {
	*overlapPlan
	driver    *Driver
	spec      *driver.Spec
	handover  driver.Handover // nil in TryStart
	old, next *group          // both without kept
	kept      members         // of the previous release: the unchanged processes, which keep running
	gated     members         // of next: the processes that start beside the previous release, without clients
	replacing bool            // the processes in stopped were stopped
	turned    bool            // next may have clients
	promoted  bool            // the link "current" leads to next
	current   *currentWatch   // nil if the link moves before next starts
}

// Replace implements driver.Driver.
func (d *Driver) Replace(ctx context.Context, old driver.Instance, spec *driver.Spec, h driver.Handover) (driver.Instance, error) {
	previous, ours := old.(*group)
	if !ours || d.conf.Keeper == nil {
		return nil, fmt.Errorf("%w: it is not run by a keeper", driver.ErrStopFirst)
	}
	for _, m := range previous.members {
		if m.part.Goal.Deploy.SwitchPlan().Overlap {
			m.awaitRestored(spec.Patience)
		}
	}
	d.noteServed(previous.members)
	kept := previous.unchangedIn(spec)
	changed := &group{driver: d, members: previous.where(func(m *member) bool { return !slices.Contains(kept, m) })}
	plan, err := d.planOverlap(changed, kept, spec)
	if err != nil {
		return nil, err
	}
	defer func() { previous.members = changed.with(kept) }() // undo may have restarted some
	for promoteFirst := false; ; promoteFirst = true {
		r := &replacement{overlapPlan: plan, driver: d, spec: spec, handover: h, old: changed, kept: kept, next: &group{driver: d}}
		err := r.takeOver(ctx, promoteFirst)
		if err == nil || r.turned && h.KeepsNext(ctx) && r.keepInterrupted() {
			r.takeOverKept()
			h.Switched(r.next.Conditions())
			r.finish()
			return r.next, err
		}
		if undoErr := r.undo(); undoErr != nil {
			return nil, fmt.Errorf("%w; and the previous release: %w", err, undoErr)
		}
		if !errors.Is(err, errUsedCurrent) || ctx.Err() != nil {
			return nil, err
		}
		spec.Log.Warn("starting the release again after moving the link", "reason", err)
	}
}

// takeOver starts the new release, waits until it is healthy, and gives it the clients. It returns nil once the switch is committed.
func (r *replacement) takeOver(ctx context.Context, promoteFirst bool) error {
	if err := r.start(promoteFirst); err != nil {
		return err
	}
	if r.losesServer() {
		if err := r.handover.BeforeStop(ctx, true); err != nil {
			return err
		}
	}
	if r.spec.Reverts {
		return r.revert(ctx)
	}
	if err := r.awaitTrial(ctx, (*member).AwaitTrial); err != nil {
		return err
	}
	if err := r.handover.AfterTrial(ctx); err != nil {
		return err
	}
	if err := r.replaceStopped(ctx); err != nil {
		return err
	}
	if err := errors.Join(r.verify(), r.next.Keep()); err != nil {
		return err
	}
	if err := r.moveClients(ctx); err != nil {
		return err
	}
	return r.handover.Commit(ctx)
}

// start starts the processes that can overlap. The link "current" moves first, or else is watched for their use of it.
func (r *replacement) start(promoteFirst bool) (err error) {
	r.setRetiring(true)
	if previous := r.old.with(r.kept)[0].spec.Dir; promoteFirst {
		err = r.promote()
	} else if previous != r.spec.Dir && r.spec.Launcher == nil {
		r.current, err = watchCurrent(r.driver.conf.CurrentLink, previous)
	}
	if err != nil {
		return err
	}
	return r.startBeside()
}

// moveClients gives new connections to the gated processes.
func (r *replacement) moveClients(ctx context.Context) error {
	if err := r.promote(); err != nil {
		return err
	}
	r.handover.BeforeClientsMove()
	r.turned = true
	r.gated.each(func(m *member) { m.gated.Store(false) })
	if err := errors.Join(r.driver.proxies.trySwap(r.drained, r.gated), r.turn(true)); err != nil {
		return err
	}
	return r.gated.all(ctx, r.confirm)
}

func (r *replacement) promote() error {
	if r.promoted {
		return nil
	}
	r.promoted = true
	for _, m := range r.drained {
		m.displaced.Store(true)
	}
	return r.handover.Promote()
}

func (r *replacement) demote() error {
	defer r.drained.each(func(m *member) { m.displaced.Store(false) })
	if r.handover == nil { // TryStart does not move the link
		return nil
	}
	return r.handover.Demote()
}

// confirm repeats a check that the previous release may have answered, now that new connections reach only m.
func (r *replacement) confirm(ctx context.Context, m *member) error {
	if r.shared[m.part.Name] == nil || m.checked != 0 || m.part.Goal.Deploy.Health == nil {
		return nil
	}
	check := r.spec.Checker(&m.part, m.part.Env)
	check.Spec.HealthyAfter, check.Owner.Pids = 0, func() ([]int, error) { return members{m}.pids(), nil }
	return check.Await(ctx)
}

// setRetiring suspends or resumes the checks and standby sockets of processes that share a port with the new release.
func (r *replacement) setRetiring(retiring bool) {
	for _, s := range r.shared {
		if s == nil {
			continue
		}
		for _, m := range s.rivals {
			m.retire(retiring)
		}
	}
}

func (r *replacement) startBeside() error {
	for _, p := range r.beside {
		if s := r.shared[p.Name]; s != nil {
			if err := s.gate(); err != nil {
				return fmt.Errorf("%w: %w", driver.ErrStopFirst, err)
			}
		} else if err := r.driver.proxies.open(&p); err != nil {
			return driver.OfPart(p.Name, err)
		}
	}
	err := r.next.start(r.spec, r.beside, startOptions{gated: true, sharing: true, shared: r.shared})
	r.gated = slices.Clone(r.next.members)
	return err
}

// awaitTrial waits until the gated processes have passed await, and gives up as soon as steering cannot protect clients from them.
func (r *replacement) awaitTrial(ctx context.Context, await func(*member, context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		for retry.Sleep(ctx, pollPause) == nil {
			if err := r.verify(); err != nil {
				cancel(err)
			}
		}
	})
	watching.Go(func() {
		for r.current != nil && retry.Sleep(ctx, time.Second) == nil {
			if err := r.current.usedBy(r.gated); err != nil {
				cancel(err)
			}
		}
	})
	err := r.gated.all(ctx, func(ctx context.Context, m *member) error {
		if err := await(m, ctx); err != nil || r.shared[m.part.Name] == nil {
			return err
		}
		return r.shared[m.part.Name].awaitAddresses(ctx, m)
	})
	cancel(nil)
	watching.Wait()
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, driver.ErrStopFirst), errors.Is(cause, errUsedCurrent):
		return cause
	case err == nil:
		return cmp.Or(r.current.usedBy(r.gated), r.current.followed())
	case !errors.Is(err, proc.ErrExited):
		return cmp.Or(r.current.usedBy(r.gated), err)
	case !mayConflict(err):
		return err
	}
	return fmt.Errorf("%w\nIt ran alongside the previous release. If that caused the failure, set alone = true", err)
}

func (r *replacement) verify() error {
	for _, s := range r.shared {
		if s != nil {
			if err := s.verify(); err != nil {
				return err
			}
		}
	}
	return nil
}

// replaceStopped replaces the processes that cannot overlap. It runs only after all others have passed.
func (r *replacement) replaceStopped(ctx context.Context) error {
	if len(r.after) == 0 {
		return nil
	}
	if len(r.stopped) > 0 {
		if err := r.handover.BeforeStop(ctx, slices.ContainsFunc(r.stopped, func(m *member) bool { return m.part.Serves })); err != nil {
			return err
		}
	}
	r.replacing = true
	r.driver.stopFor(r.spec.Patience, r.stopped, r.spec.Previous, &r.spec.Goal.Deploy)
	if err := r.driver.preparePorts(r.after, r.drained, r.gated, r.kept); err != nil {
		return err
	}
	if err := r.promote(); err != nil {
		return err
	}
	if err := r.next.start(r.spec, r.after, startOptions{}); err != nil {
		return err
	}
	return r.ungated().AwaitTrial(ctx)
}

func (r *replacement) ungated() members {
	return r.next.where(func(m *member) bool { return !slices.Contains(r.gated, m) })
}

func (r *replacement) turn(spread bool) (err error) {
	for _, m := range r.gated {
		if s := r.shared[m.part.Name]; s != nil {
			err = errors.Join(err, s.turn(m, spread))
		}
	}
	return err
}

// finish drains and stops the previous release. If the agent exits meanwhile, the next one does.
func (r *replacement) finish() {
	log := r.spec.Log
	r.drained.each(func(m *member) { m.retire(true) })
	r.driver.proxies.swap(r.drained, nil) // one may have become healthy again since the turn
	r.drained.each(func(m *member) {
		m.drain(r.spec.Patience, specOfPart(r.spec.Previous, m.part.Name).DrainOrDefault())
	})
	if r.spec.Life.Err() != nil {
		r.drained.each(func(m *member) { m.Leave() })
		return
	}
	if err := r.turn(false); err != nil {
		log.Warn("some connections may go to the previous release while it stops", "error", err)
	}
	r.drained.each(func(m *member) { m.Stop() })
	if err := r.driver.Cleanup(r.spec.Previous, append(r.next.trees(), r.spec.Tree)...); err != nil {
		log.Error("previous release did not stop", "error", err)
	}
	endSteering(r.gated)
	if err := r.driver.preparePorts(nil, r.next.members); err != nil {
		log.Error("cannot close the previous release's ports", "error", err)
	}
}

// undo stops the new release and restarts what was stopped for it. An error means that the previous release is not healthy.
func (r *replacement) undo() error {
	var err error
	r.gated.each(func(m *member) { m.retire(true) })
	if r.turned {
		err = r.driver.proxies.trySwap(r.gated, r.drained)
		for _, s := range r.shared {
			if s != nil {
				err = errors.Join(err, s.turnBack())
			}
		}
		r.gated.each(func(m *member) { m.drain(r.spec.Patience, m.part.Goal.Deploy.DrainOrDefault()) })
	}
	if r.turned && r.spec.Life.Err() != nil { // the next agent drains and stops them
		r.gated.each(func(m *member) { m.Leave() })
	} else {
		r.gated.each(func(m *member) { m.Stop() })
		for _, m := range r.gated {
			r.driver.standby.vacate(m.joins) // see beforeBind
		}
		endSteering(r.drained)
	}
	r.setRetiring(false)
	if !r.replacing {
		return errors.Join(err, r.demote(), r.driver.preparePorts(nil, r.old.members, r.kept))
	}
	r.driver.stopFor(r.spec.Patience, r.ungated(), &r.spec.Goal.Deploy, r.spec.Previous)
	r.old.members = slices.Clone(r.drained)
	err = errors.Join(err, r.demote(), r.driver.preparePorts(r.stopped.parts(), r.drained, r.kept))
	for _, m := range r.stopped {
		err = errors.Join(err, r.old.start(m.spec, []driver.Part{m.part}, startOptions{accepted: true}))
	}
	restarted := r.old.where(func(m *member) bool { return !slices.Contains(r.drained, m) })
	return errors.Join(err, restarted.AwaitUp(r.spec.Patience))
}
