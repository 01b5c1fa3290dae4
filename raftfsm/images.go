package raftfsm

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// LevelImages is the level needed for container images, build images and architectures.
const LevelImages = 5

func needsImages(payload any) bool {
	switch p := payload.(type) {
	case AppApply:
		return p.App.UsesImageSettings()
	case Submit:
		return p.Image != ""
	case JobLease:
		return p.Images
	case Mirror:
		if slices.ContainsFunc(p.Batch.Apps, func(a *starling.App) bool { return a != nil && a.UsesImageSettings() }) {
			return true
		}
	}
	return anySpec(payload, (*starling.DeploySpec).UsesImageSettings)
}

// submitImage makes d wait for a worker, which imports the image.
func submitImage(d *starling.Deployment, image string) error {
	d.Image = image
	return d.Spec.CheckImage(image)
}
