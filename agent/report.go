package agent

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/host/cpuload"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Cadence of reports.
const (
	reportCoalesce   = 100 * time.Millisecond // after a change of state
	reportOutcome    = 2 * time.Millisecond   // after one that a deployment waits for
	reportProgress   = time.Second            // while only numbers change
	reportRefresh    = 15 * time.Second       // of everything, in case a leader lost it
	reportTimeout    = 10 * time.Second
	reportBackoffMin = 250 * time.Millisecond
	reportBackoffMax = 15 * time.Second
)

// reporter tells the region's leader where this machine stands. It keeps the
// latest report of each app, never a queue: what is retried is always the newest.
// Its goroutine, run, owns the pace.
type reporter struct {
	leader Leader
	log    *slog.Logger
	load   *cpuload.Gauge // may be nil

	mu    sync.Mutex
	apps  map[string]*reported
	nudge chan struct{} // room for one
}

type reported struct {
	latest starling.MachineReport
	fresh  bool      // differs from what was sent last
	urgent bool      // in more than numbers
	due    time.Time // if urgent
	told   time.Time // when an outcome was last hurried
	began  time.Time // when its download did
	final  bool      // forget the app once this is delivered
}

func newReporter(leader Leader, log *slog.Logger) *reporter {
	return &reporter{leader: leader, log: log, apps: map[string]*reported{}, nudge: make(chan struct{}, 1)}
}

// put replaces the report of an app. It never waits.
func (r *reporter) put(m starling.MachineReport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.apps[m.App]
	if e == nil {
		e = &reported{}
		r.apps[m.App] = e
	}
	if m.Unhealthy() {
		m.UnhealthySince = cmp.Or(e.latest.UnhealthySince, time.Now().UTC())
	}
	if m.State == starling.MachineFetching && e.latest.Generation != m.Generation {
		e.began = time.Now()
	}
	if !e.urgent && !sameState(&e.latest, &m) {
		e.urgent, e.due = true, time.Now().Add(reportCoalesce)
	}
	if now := time.Now(); isOutcome(&e.latest, &m) && now.Sub(e.told) >= reportCoalesce { // an app that flaps gains nothing
		e.due, e.told = now.Add(reportOutcome), now
	}
	if !e.urgent && e.latest.Traffic != m.Traffic { // the tracker paces these
		e.urgent, e.due = true, time.Now().Add(reportOutcome)
	}
	e.fresh = e.fresh || e.urgent || e.latest.ChunksDone != m.ChunksDone || e.latest.Bytes != m.Bytes
	e.latest, e.final = m, false
	if e.fresh {
		r.wake()
	}
}

func (r *reporter) wake() {
	select {
	case r.nudge <- struct{}{}:
	default:
	}
}

// latest returns the report of each app.
func (r *reporter) latest() []starling.MachineReport {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := make([]starling.MachineReport, 0, len(r.apps))
	for _, e := range r.apps {
		out = append(out, e.latest)
	}
	return out
}

// drop forgets an app that no longer runs here. The speaker keeps a machine's last report, so that one must say so.
func (r *reporter) drop(app string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.apps[app]
	if e == nil || e.final {
		return
	}
	if !e.fresh && e.latest.Running.IsZero() {
		delete(r.apps, app)
		return
	}
	e.latest = appstate.FinalReport(&e.latest)
	e.final, e.fresh, e.urgent, e.due = true, true, true, time.Now()
	r.wake()
}

// forget removes a report without a final one.
func (r *reporter) forget(app string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.apps, app)
}

// forgetDelivered removes the dropped apps whose final report has been sent.
func (r *reporter) forgetDelivered() {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.apps, func(_ string, e *reported) bool { return e.final && !e.fresh })
}

// isOutcome reports whether a machine has come to a state that a deployment waits for.
func isOutcome(was, is *starling.MachineReport) bool {
	return (was.State != is.State || was.Generation != is.Generation) && is.State != starling.MachineFetching && is.State != starling.MachineActivating
}

func sameState(a, b *starling.MachineReport) bool {
	return a.Generation == b.Generation && a.State == b.State && a.Running == b.Running && a.Reason == b.Reason && a.Ailing == b.Ailing && a.ProxyErrorText == b.ProxyErrorText && a.Serves.Equal(b.Serves) &&
		a.Fault == b.Fault && a.FaultAfterStart == b.FaultAfterStart && a.Remark == b.Remark && a.Cause == b.Cause && a.Previous == b.Previous && a.Stability == b.Stability &&
		a.RunningDeployment == b.RunningDeployment && slices.Equal(a.Kept, b.Kept) && slices.Equal(a.Distrusted, b.Distrusted)
}

// take returns what is to be sent: everything if that is due, or what is fresh. It counts as sent.
func (r *reporter) take(refreshed time.Time) (out []starling.MachineReport, everything bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	everything = time.Since(refreshed) >= reportRefresh
	for _, name := range slices.Sorted(maps.Keys(r.apps)) {
		if e := r.apps[name]; everything || e.fresh {
			out = append(out, e.latest)
			e.fresh, e.urgent = false, false
		}
	}
	return out, everything
}

// giveBack marks apps whose reports could not be sent.
func (r *reporter) giveBack(reports []starling.MachineReport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range reports {
		if e := r.apps[m.App]; e != nil {
			if !e.urgent {
				e.urgent, e.due = true, time.Now().Add(reportCoalesce)
			}
			e.fresh = true
		}
	}
}

// next returns when the next post is due.
func (r *reporter) next(last, refreshed time.Time, backoff time.Duration) time.Time {
	if backoff > 0 {
		return last.Add(backoff)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	at := refreshed.Add(reportRefresh)
	for _, e := range r.apps {
		due := at
		switch {
		case e.urgent:
			due = e.due
		case e.fresh:
			due = last.Add(reportProgress)
		}
		if r.holdsBack(e) {
			due = time.Now().Add(reportProgress / 2)
		}
		if due.Before(at) {
			at = due
		}
	}
	return at
}

// holdsBack reports whether a download is too young for a report. Most end within a second. While CPU is the limit,
// the handshakes of a whole cell would make the speaker the last to finish.
func (r *reporter) holdsBack(e *reported) bool {
	age := time.Since(e.began)
	plain := e.latest.State == starling.MachineFetching && e.latest.Reason == "" && !e.final
	return plain && (age < reportProgress || age < rpc.MaxQuietFetch && r.load.Contended())
}

// run sends until ctx ends.
func (r *reporter) run(ctx context.Context) {
	last := time.Now() // when the last post ended, well or ill
	refreshed := last
	var backoff time.Duration
	failures := 0 // in a row
	for ctx.Err() == nil {
		if wait := time.Until(r.next(last, refreshed, backoff)); wait > 0 {
			r.pause(ctx, wait)
			continue
		}
		reports, everything := r.take(refreshed)
		if everything {
			refreshed = time.Now()
		}
		err := r.post(ctx, reports)
		last = time.Now()
		switch {
		case err == nil:
			if failures > 0 {
				r.log.Info("sending reports has recovered")
			}
			r.forgetDelivered()
			backoff, failures = 0, 0
			continue
		case ctx.Err() != nil:
			return
		case failures == 0:
			r.log.Warn("cannot send reports; retrying", "error", err)
		}
		r.giveBack(reports)
		backoff = retry.Pause(failures, reportBackoffMin, reportBackoffMax)
		failures++
	}
}

// pause waits for d, news, or the end of ctx.
func (r *reporter) pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-r.nudge:
	case <-ctx.Done():
	}
}

func (r *reporter) post(ctx context.Context, reports []starling.MachineReport) error {
	if len(reports) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	return r.leader.ReportMachine(ctx, reports)
}
