package raftfsm

import (
	"cmp"
	"encoding/base32"
	"fmt"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// missedHooks returns the region hooks that have not run for the release of d. An order repeats the newest release.
func (t *tx) missedHooks(d *starling.Deployment) (missed []starling.HookRun) {
	if t.meta.Level < levelConvergence {
		return nil
	}
	if d.Order != "" || d.OnlyScales {
		return t.missedBy(d.App)
	}
	regions := slices.DeleteFunc(slices.Clone(d.SkippedRegions), d.Spec.Deploy.ExcludesRegion)
	for _, p := range d.Regions {
		regions = append(regions, p.Name)
	}
	slices.Sort(regions)
	for _, region := range slices.Compact(regions) {
		for _, post := range []bool{false, true} {
			h := starling.HookRun{Scope: starling.HookRegion, Post: post, Region: region, State: starling.HookWaiting}
			if run := d.Hook(h.Name()); len(h.Command(&d.Spec.Deploy.Hooks)) > 0 && (run == nil || run.State != starling.HookDone) || t.stillMissed(d, h) {
				missed = append(missed, h)
			}
		}
	}
	return missed
}

// stillMissed reports whether a rollback skips a pre hook that a region has run neither for the restored release nor
// for a later one. That region moves forward, so it needs the hook.
func (r reader) stillMissed(d *starling.Deployment, h starling.HookRun) bool {
	if d.RollbackOf == "" || h.Post || len(h.Command(&d.Spec.Deploy.Hooks)) > 0 {
		return false
	}
	for rel := range scanBack[starling.Release](r, tableReleases, byID, strKey(d.App)) {
		hasHook, missed := len(h.Command(r.regionHooksOf(rel.rec))) > 0, slices.Contains(heldRegions(rel.rec.MissedHooks), h.Region)
		if rel.rec.Deployment == d.RollbackOf || hasHook && !missed {
			return hasHook && missed
		}
	}
	return false
}

// regionHooksOf returns the hooks that a region runs to catch up with a release, including those that a rollback has skipped.
func (r reader) regionHooksOf(rel *starling.Release) *starling.Hooks {
	return new(r.withOriginalHooks(rel.App, rel.Restores, rel.Deploy).Hooks)
}

// missedBy returns the missed hooks of an app's newest release. Those of older releases never run.
func (r reader) missedBy(app string) []starling.HookRun {
	if rel := r.release(app); rel != nil {
		return rel.MissedHooks
	}
	return nil
}

// MissedHook returns the next hook that a region has missed for an app's newest release.
func (v View) MissedHook(app, region string) (starling.HookRun, bool) {
	for _, h := range v.missedBy(app) {
		if h.Region == region {
			return h, true
		}
	}
	return starling.HookRun{}, false
}

// ReleasesWithMissedHooks lists the newest releases of apps homed here that have missed hooks.
func (v View) ReleasesWithMissedHooks() []*starling.Release {
	all := records(scan[starling.Release](v.reader, tableReleases, byHook, nil))
	return slices.DeleteFunc(all, func(rel *starling.Release) bool { return rel != v.release(rel.App) })
}

// heldRegions lists the regions whose machines must wait for one of the hooks.
func heldRegions(missed []starling.HookRun) (regions []string) {
	for _, h := range missed {
		if !h.Post {
			regions = append(regions, h.Region)
		}
	}
	return regions
}

// heldFor lists the regions that may not switch to a release yet. A stop holds none.
func heldFor(rel *starling.Release) []string {
	if rel.Deploy.Targets == starling.StoppedTargets {
		return nil
	}
	return heldRegions(rel.MissedHooks)
}

// noteHeld records the reachable regions that a successful rollback or order leaves held.
func noteHeld(d *starling.Deployment, g *starling.Goal) {
	for _, region := range ownRegions(d, g.Held) {
		if !slices.Contains(d.UnreachableRegions, region) && !slices.Contains(d.HeldRegions, region) {
			d.HeldRegions = append(slices.Clip(d.HeldRegions), region)
		}
	}
}

// setMissedHooks changes the newest release of an app homed here.
func (t *tx) setMissedHooks(app string, missed []starling.HookRun) {
	for old := range scanBack[starling.Release](t.reader, tableReleases, byID, strKey(app)) {
		if old.mod != 0 && !slices.Equal(old.rec.MissedHooks, missed) {
			rel := *old.rec
			rel.MissedHooks = missed
			put(t, tableReleases, old, &row[starling.Release]{rec: &rel, mod: t.index})
		}
		return
	}
}

// settleMissedHook records that a hook has succeeded. That of a later deployment counts too: an older migration must not follow it.
func (t *tx) settleMissedHook(d *starling.Deployment, done *starling.HookRun) {
	missed := slices.DeleteFunc(slices.Clone(t.missedBy(d.App)), func(h starling.HookRun) bool { return h.Name() == done.Name() })
	for i := range missed {
		if missed[i].Region == done.Region && len(missed) < len(t.missedBy(d.App)) { // it may have failed only because this one had
			missed[i].State = starling.HookWaiting
		}
	}
	t.setMissedHooks(d.App, missed)
	g := get[starling.Goal](t.reader, tableGoals, byID, strKey(d.App))
	if d.Order == starling.OrderCatchUp && g != nil && g.mod != 0 && g.rec.Holds(done.Region) && t.repeatsRelease(g.rec) {
		t.changeGoal(g, func(g *starling.Goal) { g.Held = heldRegions(t.missedBy(d.App)) })
	}
}

// repeatsRelease reports whether a goal is that of the newest release, of a revert to it, or of an order.
func (r reader) repeatsRelease(g *starling.Goal) bool {
	d := r.deployment(g.Deployment)
	return r.settled(g) || d != nil && d.rec.Order != ""
}

// failMissedHooks keeps the hooks of a failed or cancelled catch-up from being started again.
func (t *tx) failMissedHooks(d *starling.Deployment) {
	missed := slices.Clone(t.missedBy(d.App))
	for i := range missed {
		if missed[i].Region == CatchUpRegion(d) {
			missed[i].State = starling.HookFailed
		}
	}
	t.setMissedHooks(d.App, missed)
}

// retryMissedHooks lets failed catch-ups start again.
func (t *tx) retryMissedHooks(app string) {
	missed := slices.Clone(t.missedBy(app))
	for i := range missed {
		missed[i].State = starling.HookWaiting
	}
	t.setMissedHooks(app, missed)
}

// PreHookFailed reports whether a region cannot switch to an app's newest release.
func (v View) PreHookFailed(app, region string) bool {
	h, ok := v.MissedHook(app, region)
	return ok && !h.Post && h.State == starling.HookFailed
}

// AheadOfRelease reports whether a goal is that of a later deployment than the app's newest release.
func (v View) AheadOfRelease(g *starling.Goal) bool { return !v.repeatsRelease(g) }

// The commands of a catch-up: a deployment without a goal, which runs the hooks that one region has missed. It runs
// beside the app's other deployments, because those may wait for an approval.
const (
	TypeCatchUpBegin Type = "deployment.catch_up"
	TypeCatchUpEnd   Type = "deployment.catch_up_end"
)

// CatchUpBegin starts a catch-up with its pre hook. HookBegin adds the post hook. Result: Deployment.
type CatchUpBegin struct {
	App    string `json:"app"`
	Region string `json:"region"`
}

// CatchUpEnd ends a catch-up. Unlike after Finish, the hooks that it has not run can be started again. Result: Deployment.
type CatchUpEnd struct {
	ID     string `json:"id"`
	Reason string `json:"reason,omitempty"` // why it is cancelled; empty if it has succeeded
}

// CatchUpRegion returns the region in which a catch-up runs its hooks.
func CatchUpRegion(d *starling.Deployment) string {
	if len(d.Regions) == 0 {
		return ""
	}
	return d.Regions[0].Name
}

// CatchUpObstacle returns why an app's missed hooks must not start in a region now, or "".
func (v View) CatchUpObstacle(app, region string) string {
	g, _ := v.Goal(app)
	d, busy := v.UnderWay(app)
	switch {
	case !runs(g):
		return "the app is stopped"
	case busy && d.Order == "" && (hookBegun(d, region) || d.RollbackOf != ""),
		!busy && !v.repeatsRelease(g):
		return "deployment " + g.Deployment + " replaces the release"
	}
	return ""
}

func hookBegun(d *starling.Deployment, region string) bool {
	return slices.ContainsFunc(d.Hooks, func(h starling.HookRun) bool {
		return h.Scope == starling.HookRegion && h.Region == region && h.Attempt > 0
	})
}

// DefersPostHook reports whether a missed post hook waits for a deployment, during which not all of a region's machines run the newest release.
func (v View) DefersPostHook(app, region string) bool {
	d, busy := v.UnderWay(app)
	g, _ := v.Goal(app)
	rel := v.release(app)
	if busy && d.Phase == starling.PhaseRollingOut && d.Spec.Deploy.Strategy.GroupOf(region) <= d.Step().Group {
		return true
	}
	runsNothing := g == nil || rel == nil || rel.Deploy.Targets == starling.StoppedTargets
	goingBack := g != nil && !g.FollowsRelease && !v.settled(g)
	return busy && (d.Order != "" || runsNothing || goingBack)
}

// MayCatchUp reports whether CatchUpBegin is accepted.
func (v View) MayCatchUp(app, region string) bool {
	h, missed := v.MissedHook(app, region)
	a, ok := v.App(app)
	if waiting := missed && h.State == starling.HookWaiting; !waiting || !ok || a.Moving() {
		return false
	}
	if deferred := h.Post && v.DefersPostHook(app, region); deferred || v.CatchUpObstacle(app, region) != "" {
		return false
	}
	return !slices.ContainsFunc(v.ActiveOf(app), func(d *starling.Deployment) bool {
		return d.Order == starling.OrderCatchUp && CatchUpRegion(d) == region
	})
}

func (t *tx) catchUpBegin(p *CatchUpBegin) (Result, error) {
	app, err := t.app(p.App)
	if err != nil {
		return Result{}, err
	}
	v := View{reader: t.reader}
	if !v.MayCatchUp(p.App, p.Region) {
		return Result{}, fmt.Errorf("%w: region %.80q has no hook of app %s to run now", starling.ErrConflict, p.Region, p.App)
	}
	rel := t.release(p.App)
	id := starling.DigestOf(fmt.Appendf(nil, "%s/%d/%s/%s", t.region, t.index, p.App, p.Region))
	d := &starling.Deployment{
		ID: "d-" + strings.ToLower(base32.StdEncoding.EncodeToString(id[:]))[:12], App: p.App, Home: t.region, Epoch: app.Epoch, Actor: t.actor,
		Order: starling.OrderCatchUp, Repeats: rel.Deployment, SHA: rel.SHA, Artifact: rel.Artifact, Spec: *app, Priority: starling.MaxPriority,
		Phase: starling.PhaseRollingOut, CreatedAt: t.now, PhaseAt: t.now, Deadline: t.at.Add(rel.Deploy.Deadline.D()),
		Regions: []starling.Placing{{Name: p.Region}},
	}
	d.Spec.Upkeep, d.Spec.Deploy = starling.Upkeep{}, rel.Deploy
	d.Spec.Deploy.Hooks.Region = cmp.Or(t.regionHooksOf(rel).Region, rel.Deploy.Hooks.Region)
	s := &d.Spec.Deploy.Strategy
	s.Waves, s.Regions, s.Freeze, s.Metrics, s.Traffic = []string{"100%"}, nil, nil, nil, nil
	if h, _ := v.MissedHook(p.App, p.Region); !h.Post {
		d.Hooks = []starling.HookRun{h}
	}
	t.putDeployment(nil, d)
	t.emitFor(starling.EventDeploymentPhase, d, "region "+p.Region+" runs the hooks that it missed")
	return Result{Deployment: d, Created: true}, nil
}

func (t *tx) catchUpPost(r *row[starling.Deployment]) (Result, error) {
	d := *r.rec
	if h, ok := (View{reader: t.reader}).MissedHook(d.App, CatchUpRegion(&d)); ok && h.Post && d.Hook(h.Name()) == nil {
		d.Hooks = append(slices.Clone(d.Hooks), h)
		t.putDeployment(r, &d)
	}
	return Result{Deployment: &d}, nil
}

func (t *tx) catchUpEnd(p *CatchUpEnd) (Result, error) {
	r, err := t.running(p.ID)
	if err != nil {
		return Result{}, err
	}
	d, phase := *r.rec, starling.PhaseCancelled
	if p.Reason == "" {
		phase = starling.PhaseSucceeded
	}
	if d.Order != starling.OrderCatchUp || p.Reason == "" && HooksPending(&d) {
		return Result{}, conflictPhase(&d, phase)
	}
	if err := t.become(&d, phase, p.Reason); err != nil {
		return Result{}, err
	}
	t.putDeployment(r, &d)
	return Result{Deployment: &d}, nil
}

// regionBusy reports whether a hook must wait, so that those of two releases neither overlap nor run out of order.
func (r reader) regionBusy(d *starling.Deployment, h *starling.HookRun) bool {
	v := View{reader: r}
	if d.Order == starling.OrderCatchUp {
		return v.CatchUpObstacle(d.App, h.Region) != ""
	}
	if h.Scope == starling.HookRegion && v.MayCatchUp(d.App, h.Region) { // a revert would return to the missed release
		return true
	}
	return slices.ContainsFunc(v.ActiveOf(d.App), func(o *starling.Deployment) bool {
		return o.Order == starling.OrderCatchUp && CatchUpRegion(o) == h.Region
	})
}

// endCatchUps cancels an app's catch-ups when it gets a release with hooks of its own.
func (t *tx) endCatchUps(by *starling.Deployment) error {
	for _, r := range collect(scan[starling.Deployment](t.reader, tableDeployments, byLane, newKey().str(by.App).byte(laneCatchUp))) {
		if _, err := t.catchUpEnd(&CatchUpEnd{ID: r.rec.ID, Reason: "deployment " + by.ID + " has replaced the release"}); err != nil {
			return err
		}
	}
	return nil
}
