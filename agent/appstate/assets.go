package appstate

import "github.com/starlingdeploy/starling/pkg/starling"

// Shown returns the releases of which visitors may be getting pages, from this machine or another.
func (r *Record) Shown() (shown []starling.Digest) {
	if r.Running != nil {
		shown = append(shown, r.Running.Artifact)
	}
	if g := r.Goal; g != nil && g.Stage.AtLeast(starling.StageActivate) {
		shown = append(shown, g.Artifact)
	}
	return shown
}

// Next returns the release whose rollout can begin before this machine hears of it, or zero. One that needs an approval
// stays private until it has that.
func (r *Record) Next() starling.Digest {
	if r.Goal == nil || r.Goal.Deploy.Strategy.Approval {
		return starling.Digest{}
	}
	return r.Goal.Artifact
}
