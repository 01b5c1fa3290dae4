package raftfsm

import (
	"cmp"
	"encoding/base32"
	"fmt"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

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
