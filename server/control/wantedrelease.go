package control

import (
	"reflect"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// wantedRelease is what an app's machines should run now.
type wantedRelease struct {
	goal    *starling.Goal
	release *starling.Release // nil: nothing should run
}

// wantedOf returns the goal's release once machines may activate it, and the app's newest release before that.
func wantedOf(v raftfsm.View, g *starling.Goal) wantedRelease {
	rel := &starling.Release{Generation: g.Generation, Deployment: g.Deployment, Artifact: g.Artifact, Deploy: g.Deploy}
	if !g.Stage.AtLeast(starling.StageActivate) {
		rel, _ = v.Release(g.App)
	}
	if rel == nil || rel.Artifact.IsZero() || rel.Deploy.Targets == starling.StoppedTargets {
		rel = nil
	}
	return wantedRelease{g, rel}
}

// matches reports whether machines run the wanted release: its deployment, or one with the same artifact, settings and secrets.
func (w wantedRelease) matches(v raftfsm.View, inv *rpc.RegionInventory, s *rpc.RunState) bool {
	switch {
	case w.release == nil || s.Artifact != w.release.Artifact:
		return false
	case s.Deployment == w.release.Deployment:
		return true
	case w.goal.Anew == w.release.Deployment: // it has yet to restart
		return false
	case inv.UndoneLike[s.Deployment] != "" && inv.UndoneLike[s.Deployment] == w.release.Deployment:
		return true
	}
	if spec, ok := specOfDeployment(v, w.goal.App, s.Deployment); ok {
		return reflect.DeepEqual(raftfsm.RunSettings(spec), raftfsm.RunSettings(w.release.Deploy))
	}
	return s.Restart.Compare(w.release.Generation) > 0 // a restart repeats the newest release, and records none
}

func specOfDeployment(v raftfsm.View, app, id string) (starling.DeploySpec, bool) {
	for _, rel := range v.Releases(app) {
		if rel.Deployment == id {
			return rel.Deploy, true
		}
	}
	a, exists := v.App(app)
	if d, ok := v.Deployment(id); ok && exists && d.App == app && starling.IdentityOf(&d.Spec).Same(starling.IdentityOf(a)) {
		return d.Spec.Deploy, true
	}
	return starling.DeploySpec{}, false
}

// matchUndone sets inv.UndoneLike. The machines' own region does it, because another may never have seen those deployments.
func (w wantedRelease) matchUndone(v raftfsm.View, inv *rpc.RegionInventory) error {
	app, exists := v.App(w.goal.App)
	if !exists || w.release == nil {
		return nil
	}
	for _, g := range inv.Groups {
		settings, undone := v.Undone(g.Deployment)
		if !undone {
			continue
		}
		wanted, err := raftfsm.RunDigest(app, w.release.Deploy)
		if err != nil {
			return err
		}
		if settings != wanted {
			continue
		}
		if inv.UndoneLike == nil {
			inv.UndoneLike = map[string]string{}
		}
		inv.UndoneLike[g.Deployment] = w.release.Deployment
	}
	return nil
}
