package raftfsm

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// neverStarted reports whether a deployment has failed because its first machines could not run the release.
func neverStarted(d *starling.Deployment) bool {
	return d.Wave == 0 && d.Machines.Healthy == 0 && d.Machines.Failed > 0
}

// earlierReleases returns Goal.Earlier for the goal that follows old. The list ends where the public files were chosen
// by other settings, because machines that join would choose them by those of next. A deleted app leaves none to its namesake.
func earlierReleases(old, next *starling.Goal) []starling.Digest {
	if old.Deleted || len(next.Deploy.Assets) == 0 || !old.Deploy.SameAssets(&next.Deploy) || !old.Deploy.SameServer(&next.Deploy) {
		return nil
	}
	var earlier []starling.Digest
	if old.Stage.AtLeast(starling.StageActivate) && old.Artifact != next.Unseen {
		earlier = append(earlier, old.Artifact)
	}
	earlier = slices.DeleteFunc(append(earlier, old.Earlier...), func(d starling.Digest) bool { return d.IsZero() || d == next.Artifact })
	return earlier[:min(len(earlier), max(0, next.Deploy.Keep-1))]
}
