package control

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/rollout/traffic"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/cells"
)

// When the requests of a release count as failing. They recover at lower rates and after a delay, so the state does not flap.
const (
	failingRate         = cells.FailingRate
	mostlyFailingRate   = 0.5
	mostlyFailingErrors = 10
	recoveredAfter      = 30 * time.Second
)

// requestsSample takes the place of a machine's name in the sample of failing requests.
const requestsSample = "(proxy)"

// requestBoard remembers the apps whose requests fail in this region.
type requestBoard struct {
	mu      sync.Mutex
	failing map[string]failingRequests // by app
}

type failingRequests struct {
	release string                 // the deployment that brought it, which a restart does not change
	before  starling.TrafficCounts // kept, because after a restart machines report the failing traffic as Before
	at      time.Time              // when they last failed
}

// analysesTraffic reports whether an app's spec has the traffic block. The goals of restarts and rollbacks never have it.
func analysesTraffic(v raftfsm.View, app string) bool {
	a, ok := v.App(app)
	return ok && a.Deploy.Strategy.Traffic != nil
}

// apps lists the apps whose requests were failing, and forgets those that are no longer analysed.
func (b *requestBoard) apps(v raftfsm.View) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.failing, func(app string, _ failingRequests) bool { return !analysesTraffic(v, app) })
	return slices.Collect(maps.Keys(b.failing))
}

// check returns the machines of the running release if its requests fail, or else nil.
func (b *requestBoard) check(v raftfsm.View, g *starling.Goal, report *starling.TrafficReport, now time.Time) *starling.Ailing {
	release, ok := v.Release(g.App)
	if !ok || !analysesTraffic(v, g.App) {
		return nil
	}
	if switching(v, g) {
		return failingInRollout(report, v.Region())
	}
	var t starling.ReleaseTraffic
	if all := report.All(); len(all) > 0 {
		t = all[0] // the goal's release, or else the one with the most machines
	}
	if g.IsRevert() && t.Machines > 0 && t.Deployment != g.Deployment {
		return failingInRollout(report, v.Region())
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	f := b.failing[g.App]
	known, rate := f.release == release.Deployment, t.Recent.ErrorRate()
	if !known {
		before := t.AllBefore()
		if f.release != "" && g.EffectiveKind().GoesBack() { // failing no more often than the rejected release is not healthy
			before = f.before
		}
		f = failingRequests{release: release.Deployment, before: before}
	}
	if requestsFail(t.Recent, f.before) || known && rate >= min(mostlyFailingRate/2, failingRate/2+f.before.ErrorRate()) {
		f.at = now
	}
	clean := t.Recent.Errors == 0 && t.Recent.Requests >= mostlyFailingErrors // as after a revert
	if t.Machines == 0 || clean || now.Sub(f.at) >= recoveredAfter {
		delete(b.failing, g.App)
		return nil
	}
	b.failing[g.App] = f
	reason := fmt.Sprintf("%d of %d requests failed in the last minute (before this release: %d of %d)", t.Recent.Errors, t.Recent.Requests, f.before.Errors, f.before.Requests)
	return &starling.Ailing{Machines: max(1, t.Machines-t.Unaffected), Samples: []starling.FailureSample{{Node: requestsSample, Region: v.Region(), Reason: reason}}}
}

// failingInRollout returns the machines of all releases whose requests fail, as in a paused or waiting deployment. It remembers
// nothing, so a revert clears it at once.
func failingInRollout(report *starling.TrafficReport, region string) (out *starling.Ailing) {
	for _, t := range report.All() {
		if requestsFail(t.Recent, t.AllBefore()) {
			reason := fmt.Sprintf("%d of %d requests to %s failed in the last minute", t.Recent.Errors, t.Recent.Requests, t.Deployment)
			out = out.Add(&starling.Ailing{Machines: max(1, t.Machines-t.Unaffected), Samples: []starling.FailureSample{{Node: requestsSample, Region: region, Reason: reason}}})
		}
	}
	return out
}

func requestsFail(recent, before starling.TrafficCounts) bool {
	return recent.ErrorRate() >= failingRate && traffic.Worse(recent, before) || mostlyFails(recent)
}

func mostlyFails(c starling.TrafficCounts) bool {
	return c.ErrorRate() >= mostlyFailingRate && c.Errors >= mostlyFailingErrors
}

// switching reports whether the deployment of a goal is rolling out.
func switching(v raftfsm.View, g *starling.Goal) bool {
	d, ok := v.Deployment(g.Deployment)
	return ok && d.Phase == starling.PhaseRollingOut
}
