package control

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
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

// announceUnhealthy returns the announcements that are due. Only a traffic block or a sink's notice enables them. Both need
// raftfsm.LevelTraffic, so announcements never raise a region's level.
func (r *LeaderState) announceUnhealthy(v raftfsm.View, now time.Time) (out []Decision) {
	if v.Level() < raftfsm.LevelTraffic || now.Sub(r.announcer.at).Abs() < announceEvery {
		return nil
	}
	r.announcer.at = now
	subscribed := slices.ContainsFunc(v.Sinks(), func(k *starling.Sink) bool { return slices.Contains(k.Notices, starling.NoticeUnhealthy) })
	var previous string
	for _, a := range r.mergedAilments(v, now) {
		g, ok := v.Goal(a.App)
		if !ok || a.App == previous || g.Home != r.Conf.Region || g.Generation != a.Generation || g.Stopped() || switching(v, g) ||
			a.Excused && len(blame.WithoutStarting(a.Samples)) == 0 || blame.OnlyMachineFaults(a.Samples) || now.Sub(a.Since) < announceAfter || !subscribed && !analysesTraffic(v, a.App) {
			continue
		}
		last, id := r.announcer.lastOf(v, a.App), v.ActivatedDeployment(a.App)
		if id == "" || last.Deployment == id && (a.Since.Before(last.At) || now.Sub(last.At) < announceAgainAfter) {
			continue
		}
		reason := fmt.Sprintf("%d of %s in region %s%s", a.Machines, CountMachines(a.Targets), a.Region, firstSample(a.Samples))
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

// firstSample returns an example to append to a reason, or "".
func firstSample(all []starling.FailureSample) string {
	if len(all) == 0 {
		return ""
	}
	return fmt.Sprintf(": %s: %s", all[0].Node, starling.Clip(strings.Join(strings.Fields(all[0].Reason), " "), MaxToldReasonBytes))
}

// switching reports whether the deployment of a goal is rolling out.
func switching(v raftfsm.View, g *starling.Goal) bool {
	d, ok := v.Deployment(g.Deployment)
	return ok && d.Phase == starling.PhaseRollingOut
}
