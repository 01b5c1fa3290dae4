package native

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/health"
	"github.com/starlingdeploy/starling/agent/sockets"
	"github.com/starlingdeploy/starling/internal/base/retry"
)

// errCanServe interrupts a trial whose process can take clients.
var errCanServe = errors.New("the process can take clients")

// revert completes takeOver for driver.Spec.Reverts. The failed release runs without clients until the trial has ended,
// so that the switch can still be undone.
func (r *replacement) revert(ctx context.Context) error {
	if err := r.awaitTrial(ctx, (*member).awaitFirstPass); err != nil {
		return err
	}
	if err := r.verify(); err != nil {
		return err
	}
	if err := r.moveClients(ctx); err != nil {
		return err
	}
	onTrial := r.gated.where(func(m *member) bool { now, _ := m.service.Status(); return now != driver.Up })
	if err := onTrial.AwaitTrial(ctx); err != nil {
		return err
	}
	if err := r.replaceStopped(ctx); err != nil {
		return err
	}
	if err := r.next.Keep(); err != nil {
		return err
	}
	return r.handover.Commit(ctx)
}

// keepInterrupted accepts the new release, which has the clients, without the rest of its trial. It returns false if that has failed.
func (r *replacement) keepInterrupted() bool {
	r.gated.each(func(m *member) { // each has passed a check, and must stay in the endpoint list
		m.healthy(m.runs.Load())
		m.Set(driver.Up, m.Remark())
	})
	if err := r.next.Keep(); err != nil {
		r.spec.Log.Error("cannot keep the restored release", "error", err)
		return false
	}
	if !r.replacing { // the next operation stops them, and waits for its turn if it must
		r.next.members = append(r.next.members, r.stopped...)
	}
	return true
}

// KeepIfPassing implements driver.Interruptible.
func (g *group) KeepIfPassing() bool {
	if slices.ContainsFunc(g.members, func(m *member) bool {
		return m.check != nil && !m.check.PassedSince(time.Time{})
	}) {
		return false
	}
	g.each(func(m *member) {
		m.healthy(m.runs.Load())
		m.Set(driver.Up, m.Remark())
	})
	return g.Keep() == nil
}

// awaitFirstPass is AwaitTrial, but returns as soon as the process can take clients.
func (m *member) awaitFirstPass(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	began := time.Now()
	var watching sync.WaitGroup
	watching.Go(func() {
		for m.check != nil && retry.Sleep(ctx, pollPause) == nil {
			settled := m.part.Goal.Deploy.Health != nil || time.Since(began) >= health.SettleTime // else the check always passes
			if settled && m.check.PassedSince(began) && m.listensOnAllPorts() {
				cancel(errCanServe)
			}
		}
	})
	err := m.AwaitTrial(ctx)
	cancel(nil)
	if watching.Wait(); errors.Is(err, errCanServe) {
		return nil
	}
	return err
}

// listensOnAllPorts reports whether the proxy can reach the process on each port. Shared ports have awaitAddresses.
func (m *member) listensOnAllPorts() bool {
	for _, port := range portList(m.private) {
		if groups, err := sockets.GroupsOf(members{m}.pids(), []uint16{port}); err != nil || len(groups) == 0 {
			return false // the whole trial decides
		}
	}
	return true
}
