package buildinputs

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// UnrelatedPush begins the reason of a deployment that was cancelled because its push changed no input.
const UnrelatedPush = "the push changes no file in source.paths"

// Earlier is what the leader knows of a build with the same build key.
type Earlier struct {
	StartedAt   time.Time // zero: unknown
	OfFormerApp bool      // a deleted app of the same name made it
}

// Outdated reports whether an input outside the repository has changed. secrets are the app's current ones.
func (e Earlier) Outdated(spec *starling.BuildSpec, secrets []*starling.Secret) bool {
	return e.OfFormerApp || slices.ContainsFunc(secrets, func(s *starling.Secret) bool {
		return slices.Contains(spec.Secrets, s.Name) && !s.SetAt.Before(e.StartedAt)
	})
}

// Statement selects the provenance of the build that gave an app its artifact for a commit, or nil. all is newest first.
// The statement names another commit if source.paths let the app reuse that commit's build.
func Statement(all []*starling.Attestation, app, sha string) (found *starling.Attestation) {
	for _, a := range all {
		switch {
		case a.App != app:
		case a.SHA == sha:
			return a
		case found == nil:
			found = a
		}
	}
	return found
}
