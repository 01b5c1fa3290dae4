package privacy

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/auth/rights"
)

// Named returns the app that has a name or, with revision 0 and no home, the deleted app that had it last.
// An app that never existed has no labels and unrestricted targets.
func (r *Reader) Named(name string) rights.App {
	if spec, ok := r.view.App(name); ok {
		return r.current(spec)
	}
	for _, o := range r.formerApps(name) { // a restore may have lost the last one, and a takeover may have discarded later ones
		if deleted := r.view.DeletedAt(name); !deleted.IsZero() && !o.At.Before(deleted) {
			return recorded(o)
		}
	}
	if former := r.formerApps(name); len(former) > 0 && r.view.DeletedAt(name).IsZero() {
		return recorded(former[len(former)-1])
	}
	return recorded(starling.Owner{App: starling.Clip(name, 80), Unknown: r.view.HomeOf(name) != ""})
}

// AppOf returns the app whose permissions apply to a deployment.
func (r *Reader) AppOf(d *starling.Deployment) rights.App {
	return r.resolve(raftfsm.DeploymentOwner(d))
}

// resolve returns the latest known state of an owner.
func (r *Reader) resolve(o starling.Owner) rights.App {
	if o.Unknown {
		return recorded(o)
	}
	if spec, ok := r.view.App(o.App); ok && starling.IdentityOf(spec).Same(o.Identity) {
		if r.keepsLabels(o, spec.LabelsAt) {
			return recorded(o)
		}
		return r.current(spec)
	}
	former := r.formerApps(o.App)
	if i := slices.IndexFunc(former, o.Same); i >= 0 && !r.keepsLabels(o, former[i].LabelsAt) {
		o.Labels = former[i].Labels
		if former[i].Targets != starling.StoppedTargets {
			o.Targets = former[i].Targets
		}
	}
	return recorded(o)
}

// keepsLabels reports whether a record was made private by labels that a takeover or restore has since discarded.
func (r *Reader) keepsLabels(o starling.Owner, appLabelsAt time.Time) bool {
	return o.LabelsAt.After(appLabelsAt) && rights.Private(r.rules, recorded(o).To(starling.ActInspect).On)
}

func recorded(o starling.Owner) rights.App {
	return rights.App{Spec: &starling.App{Name: o.App, Labels: o.Labels, Deploy: starling.DeploySpec{Targets: o.Targets}}, LabelsUnknown: o.Unknown}
}

func (r *Reader) formerApps(name string) []starling.Owner {
	all, ok := r.former[name]
	if !ok {
		all = r.view.FormerApps(name)
		r.former[name] = all
	}
	return all
}

func (r *Reader) current(spec *starling.App) rights.App {
	app, ok := r.live[spec.Name]
	if !ok {
		app = rights.App{Spec: spec, Targets: otherTargets(r.view, spec), LabelsUnknown: spec.Stub}
		r.live[spec.Name] = app
	}
	return app
}

// otherTargets returns where an app runs, ran before it was stopped, and is about to run.
func otherTargets(v raftfsm.View, spec *starling.App) (all []string) {
	if spec.Deploy.Targets == "" {
		return nil // it already targets every machine
	}
	if g, ok := v.Goal(spec.Name); ok && !g.Artifact.IsZero() {
		all = append(all, g.Deploy.Targets)
	}
	for _, r := range v.Releases(spec.Name) {
		if r.Deploy.Targets != starling.StoppedTargets {
			all = append(all, r.Deploy.Targets)
			break
		}
	}
	for _, d := range v.Deployments(starling.DeploymentFilter{App: spec.Name, Active: true, Kinds: starling.DeploymentsAndBuilds}) {
		all = append(all, d.Spec.Deploy.Targets)
	}
	return slices.Clip(all)
}

// MayDescribe reports whether the commit message and image name of build may be shown with d, which has the same
// artifact. A private app shares them only with its own environments.
func MayDescribe(v raftfsm.View, build, d *starling.Deployment) bool {
	if raftfsm.DeploymentOwner(build).Same(raftfsm.DeploymentOwner(d)) {
		return true
	}
	if e := build.Spec.Environment; d.Promotion != nil && e != nil && d.Spec.Environment != nil && e.Family == d.Spec.Environment.Family {
		return true
	}
	r := For(v, nil)
	return !rights.Private(r.rules, r.AppOf(build).To(starling.ActInspect).On)
}
