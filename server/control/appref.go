package control

import (
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// AppRefOf returns a reference to the app that has a name now. It is zero if there is none.
func AppRefOf(v raftfsm.View, name string) rpc.AppRef {
	app, ok := v.App(name)
	if !ok {
		return rpc.AppRef{}
	}
	firstHome := starling.IdentityOf(app).FirstHome
	g, ok := v.Goal(name)
	if !ok {
		return rpc.AppRef{ID: app.ID, FirstHome: firstHome, Ordinal: app.Ordinal()}
	}
	ref := rpc.RefOf(g)
	ref.ID, ref.FirstHome, ref.Ordinal = app.ID, firstHome, app.Ordinal() // the goal may still be the deleted app's
	switch {
	case !ref.Deleted.IsZero(), app.DeletedAt.IsZero():
	case g.Deleted:
		ref.Deleted = g.Generation
	default: // the goal was stored without its lineage
		for _, d := range v.Deployments(starling.DeploymentFilter{App: name}) {
			if d.CreatedAt.Before(app.DeletedAt) && !d.Generation.IsZero() && !ref.Follows(d.Generation) && d.Generation.Compare(g.Generation) <= 0 {
				ref.Deleted = d.Generation.Next()
			}
		}
	}
	return ref
}

// ofCurrentApps omits what other regions report about earlier apps. It also omits the machines' text for goals that
// have not arrived here, because they may belong to a later app, and for apps whose permissions differ there.
func ofCurrentApps(v raftfsm.View, all []starling.Ailment) (out []starling.Ailment) {
	for _, a := range all {
		if g, ok := v.Goal(a.App); ok && a.Generation.Compare(g.Generation) > 0 || a.Privacy != "" && a.Privacy != v.PrivacyKey(a.App) {
			a.Samples = nil
		}
		a.Privacy = ""
		if !AppRefOf(v, a.App).Follows(a.Generation) {
			out = append(out, a)
		}
	}
	return out
}
