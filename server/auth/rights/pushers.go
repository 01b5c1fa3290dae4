package rights

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxPusherLookBack bounds the deployments of one app that are searched for pushers.
const maxPusherLookBack = 1000

// Pushers returns who pushed the code that d deploys, according to d and the histories of the given apps. These are
// the pushers of its commit or, if none is known, of the commits that produced its artifact.
func Pushers(d *starling.Deployment, apps []string, history func(starling.DeploymentFilter) []*starling.Deployment) []starling.Origin {
	if d.Order != "" {
		return nil // it brings no code
	}
	ofCommit := withPusher(nil, d)
	var ofArtifact []starling.Origin
	for _, app := range apps {
		for _, e := range history(starling.DeploymentFilter{App: app, Limit: maxPusherLookBack}) {
			if d.SHA != "" && e.SHA == d.SHA {
				ofCommit = withPusher(ofCommit, e)
			} else if !d.Artifact.IsZero() && e.Artifact == d.Artifact {
				ofArtifact = withPusher(ofArtifact, e)
			}
		}
	}
	if len(ofCommit) > 0 {
		return ofCommit
	}
	return ofArtifact
}

func withPusher(all []starling.Origin, d *starling.Deployment) []starling.Origin {
	if d.From == nil {
		return all
	}
	p := starling.Origin{Pusher: d.From.Pusher, PusherEmail: d.From.PusherEmail}
	if p == (starling.Origin{}) || slices.Contains(all, p) {
		return all
	}
	return append(all, p)
}

// ExcludesPusher reports whether an app bars the pusher of a commit from approving it.
func ExcludesPusher(app *starling.App) bool {
	a := app.Deploy.Strategy.Approvers
	return a != nil && a.ExcludePusher
}
