package deploy

import "github.com/starlingdeploy/starling/raftfsm"

// onlyScales reports whether a submission has hooks on workers that it need not run.
func onlyScales(v raftfsm.View, sub *raftfsm.Submit) bool {
	app, exists := v.App(sub.App)
	rel, released := v.Release(sub.App)
	if !exists || !released || !app.Deploy.Hooks.Once() || sub.Artifact != rel.Artifact && (sub.SHA == "" || sub.SHA != rel.SHA) {
		return false
	}
	spec := app.Deploy
	spec.SecretVersions, _ = v.SecretVersions(app) // a missing secret refuses the submission
	return v.OnlyScales(sub.App, spec)
}
