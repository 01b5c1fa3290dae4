package control

import (
	"fmt"
	"maps"
	"math"
	"time"

	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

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
