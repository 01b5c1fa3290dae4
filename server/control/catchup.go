package control

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// absenceDecisions starts catch-ups for regions that have returned.
func absenceDecisions(v raftfsm.View, o *Observations) (out []Decision) {
	for _, rel := range v.ReleasesWithMissedHooks() {
		for i, h := range rel.MissedHooks {
			first := i == 0 || rel.MissedHooks[i-1].Region != h.Region
			if first && responds(v, o, h.Region) && v.MayCatchUp(rel.App, h.Region) {
				out = append(out, Decision{raftfsm.TypeCatchUpBegin, raftfsm.CatchUpBegin{App: rel.App, Region: h.Region}})
			}
		}
	}
	return out
}

// responds reports whether a region has recently responded.
func responds(v raftfsm.View, o *Observations, region string) bool {
	if region == v.Region() || o.dirs == nil {
		return region == v.Region()
	}
	st, _ := o.dirs.Status(region, o.Now)
	return st.Seen
}

// awaitsPostHook reports whether the home needs this region's report on a finished goal, to run a missed post hook.
func awaitsPostHook(v raftfsm.View, g *starling.Goal) bool {
	if g.Deploy.Hooks.Region == nil {
		return false
	}
	h, ok := v.MissedHook(g.App, v.Region())
	return ok && h.State == starling.HookWaiting
}

// caughtUp reports whether a missed post hook may run here while a later deployment waits: all live targets run the newest release.
func (r *LeaderState) caughtUp(v raftfsm.View, g *starling.Goal, now time.Time) bool {
	if h, _ := v.MissedHook(g.App, v.Region()); !h.Post || h.State != starling.HookWaiting || !v.AheadOfRelease(g) {
		return false
	}
	rel, _ := v.Release(g.App)
	count := rpc.AppCount{Inventory: r.Cells.Inventory(v, g, wantedOf(v, g).release, now)}
	c := wantedRelease{g, rel}.regionCensus(v, &RegionAnswer{Region: r.Conf.Region}, &count)
	return c.Wanted > 0 && !slices.ContainsFunc(slices.Concat(c.Others, c.Unknowns), func(m starling.MachineGroup) bool {
		return m.Reason != starling.CensusCordoned && m.Reason != starling.CensusAbsent && m.Reason != starling.CensusBroken
	})
}

// missedHookProblems describes the hooks that the regions of a census have yet to run for an app's release.
func missedHookProblems(v raftfsm.View, st *starling.AppStatus) (out []string) {
	regions := slices.Clone(st.Census.Regions)
	for _, r := range v.Regions() { // a region whose machines are all drained stays held
		counted := slices.ContainsFunc(regions, func(c starling.RegionCensus) bool { return c.Name == r.Name })
		if h, _ := v.MissedHook(st.Name, r.Name); !counted && h.State == starling.HookFailed && !r.Removed && !v.Lost(r.Name) {
			regions = append(regions, starling.RegionCensus{Name: r.Name})
		}
	}
	for _, r := range regions {
		switch h, missed := v.MissedHook(st.Name, r.Name); {
		case !missed || r.Silent || st.Census.Deployment == "":
		case h.State == starling.HookFailed:
			out = append(out, fmt.Sprintf("%s: the missed hook %s has failed: `starling app restart %s` tries it again", r.Name, h.Name(), st.Name))
		case r.Other == 0:
			out = append(out, fmt.Sprintf("%s: the missed hook %s has yet to run", r.Name, h.Name()))
		}
	}
	return out
}

// catchUpAwaited returns a region whose missed hook the deployment waits for, or "". An order cannot reach a held region, and
// a new release would interrupt a running hook. Rollbacks and stops do not wait.
func (c *Deciding) catchUpAwaited() string {
	if skipsUnreachable(c.Dep) || c.goal == nil {
		return ""
	}
	for _, p := range c.Dep.Regions {
		if _, missed := c.View.MissedHook(c.Dep.App, p.Name); !missed || !c.awaits(p.Name) {
			continue
		}
		running := slices.ContainsFunc(c.View.ActiveOf(c.Dep.App), func(d *starling.Deployment) bool {
			return d.Order == starling.OrderCatchUp && raftfsm.CatchUpRegion(d) == p.Name && hookRuns(d)
		})
		if running || c.Dep.Order != "" && c.goal.Holds(p.Name) && !c.View.PreHookFailed(c.Dep.App, p.Name) {
			return p.Name
		}
	}
	return ""
}

func hookRuns(d *starling.Deployment) bool {
	return slices.ContainsFunc(d.Hooks, func(h starling.HookRun) bool { return h.State == starling.HookRunning })
}

// catchUp advances a catch-up. It never interrupts a running hook.
func (c *Deciding) catchUp() {
	c.lostHooks()
	region := raftfsm.CatchUpRegion(c.Dep)
	end := func(reason string) {
		c.propose(raftfsm.TypeCatchUpEnd, raftfsm.CatchUpEnd{ID: c.Dep.ID, Reason: reason})
	}
	_, more := c.View.MissedHook(c.Dep.App, region)
	busy := c.View.DefersPostHook(c.Dep.App, region)
	pending := raftfsm.HooksPending(c.Dep)
	switch obstacle := c.View.CatchUpObstacle(c.Dep.App, region); {
	case hookRuns(c.Dep):
	case len(c.Dep.Hooks) > 0 && !pending && (!more || busy):
		end("")
	case obstacle != "":
		end(obstacle)
	case c.unreachable(region):
		end("region " + region + " is unreachable; the hooks run when it returns")
	case !more || busy && !pending:
		end("another deployment of the app has started")
	default:
		c.decide(func() { c.propose(raftfsm.TypeHookBegin, raftfsm.HookBegin{ID: c.Dep.ID}) })
	}
}

func (c *Deciding) missedHooksEnded() outcome {
	if !raftfsm.HooksPending(c.Dep) {
		return pass()
	}
	return c.asCatchUp(c.awaitHooks())
}

// regionSwitched holds the post hook of a catch-up until the region's machines have switched.
func (c *Deciding) regionSwitched() outcome {
	region := raftfsm.CatchUpRegion(c.Dep)
	g, ok := c.View.Goal(c.Dep.App)
	r := c.Obs.Reports[c.Dep.App][region]
	r.Counts, _ = c.judgeFaults(r).Scope.Apply(r.Counts, region, r.Faults)
	t := tally{dep: c.Dep, counts: r.Counts, known: true, all: true}
	switch {
	case raftfsm.HooksPending(c.Dep):
		return pass()
	case !ok || r.Generation != g.Generation || r.Revision != g.Revision:
	case c.View.AheadOfRelease(g): // the counts are about a later deployment
		if r.CaughtUp {
			return pass()
		}
	case t.tooManyFailed():
		c.summed = &t // for the record
		return fail(t.failedEnding())
	case r.Counts.Settled() && (r.Counts.Target > 0 || r.Counts.Absent == 0):
		return pass()
	}
	return c.asCatchUp(waitFor(wait{Kind: starling.WaitMachines, Region: region, Text: "the post hook waits for the machines of region " + region}))
}

// asCatchUp explains the waits of a catch-up.
func (c *Deciding) asCatchUp(o outcome) outcome {
	for i, w := range o.waits {
		o.waits[i].explain = func(*AnswerInput) []string {
			return sentence("Region %s runs the hooks that it missed while it was away: %s.", raftfsm.CatchUpRegion(c.Dep), w.Text)
		}
	}
	return o
}

func (c *Deciding) regionsCaughtUp() outcome {
	if region := c.catchUpAwaited(); region != "" {
		return waitFor(wait{Kind: starling.WaitHook, Region: region, Text: "region " + region + " has yet to finish a hook that it missed"})
	}
	return pass()
}

// displaced reports whether the deployment's app has another home, which will not adopt the deployment.
func (c *Deciding) displaced() bool {
	if home := c.View.HomeOf(c.Dep.App); home == c.Dep.Home || home == "" {
		return false
	}
	return !slices.ContainsFunc(c.View.Takeovers(), func(tk *starling.Takeover) bool { return tk.Stage == starling.TakeoverBegun })
}
