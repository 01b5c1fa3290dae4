package control

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/internal/rollout/traffic"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// When the requests of a release count as failing. They recover at lower rates and after a delay, so the state does not flap.
const (
	failingRate         = 0.05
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

// hasErrors reports whether a cell's error rate is high enough that its region's may be failing.
func hasErrors(report *starling.TrafficReport) bool {
	return slices.ContainsFunc(report.All(), func(t starling.ReleaseTraffic) bool { return t.Recent.ErrorRate() >= failingRate })
}

const (
	announceEvery      = 2 * time.Second
	announceAfter      = 15 * time.Second // longer than a watch takes to revert, and than most restarts of a process
	announceAgainAfter = time.Hour        // for a release that has recovered and is unhealthy again
)

// announcer turns lasting ailments into events, which sinks deliver. It reads the committed events, so a new leader knows
// what was announced.
type announcer struct {
	at     time.Time
	cursor starling.Event            // the last one read
	last   map[string]starling.Event // announcement, by app
}

// concernsOwnRelease reports whether an ailment is of the settled release of an app that is homed here.
func (r *LeaderState) concernsOwnRelease(v raftfsm.View, a *starling.Ailment) bool {
	g, ok := v.Goal(a.App)
	if !ok || g.Home != r.Conf.Region || g.Generation != a.Generation {
		return false
	}
	return !g.Stopped() && !switching(v, g)
}

// blamesRelease is false if an ailment's machines are only starting, or are broken themselves.
func blamesRelease(a *starling.Ailment) bool {
	onlyStarting := a.Excused && len(blame.WithoutStarting(a.Samples)) == 0
	return !onlyStarting && !blame.OnlyMachineFaults(a.Samples)
}

// announceUnhealthy returns the announcements that are due.
func (r *LeaderState) announceUnhealthy(v raftfsm.View, now time.Time) (out []Decision) {
	if now.Sub(r.announcer.at).Abs() < announceEvery {
		return nil
	}
	r.announcer.at = now
	var previous string
	for _, a := range r.mergedAilments(v, now) {
		if a.App == previous || !r.concernsOwnRelease(v, &a) || !blamesRelease(&a) || now.Sub(a.Since) < announceAfter {
			continue
		}
		if rel, ok := v.Release(a.App); ok && now.Sub(rel.At) < announceAfter { // the ailment began with the release before
			continue
		}
		last, id := r.announcer.lastOf(v, a.App), v.ActivatedDeployment(a.App)
		if id == "" || last.Deployment == id && (a.Since.Before(last.At) || now.Sub(last.At) < announceAgainAfter) {
			continue
		}
		reason := quoting("", fmt.Sprintf("%d of %s in region %s", a.Machines, CountMachines(a.Targets), a.Region), a.Samples).reason
		previous, out = a.App, append(out, Decision{raftfsm.TypeUnhealthy, raftfsm.Unhealthy{App: a.App, Generation: a.Generation, Reason: reason}})
	}
	maps.DeleteFunc(r.announcer.last, func(app string, _ starling.Event) bool { return v.HomeOf(app) != r.Conf.Region })
	return out
}

// lastOf returns the last announcement about an app, which is zero if none is known.
func (a *announcer) lastOf(v raftfsm.View, app string) starling.Event {
	events, _ := v.EventsAfter(a.cursor.Index, a.cursor.N, math.MaxInt) // a gap can only cause a repeated announcement
	for _, e := range events {
		if a.cursor = e; e.Type == starling.EventDeploymentUnhealthy {
			a.last[e.App] = e
		}
	}
	return a.last[app]
}

// switching reports whether the deployment of a goal is rolling out.
func switching(v raftfsm.View, g *starling.Goal) bool {
	d, ok := v.Deployment(g.Deployment)
	return ok && d.Phase == starling.PhaseRollingOut
}
