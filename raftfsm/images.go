package raftfsm

import "github.com/starlingdeploy/starling/pkg/starling"

// submitImage makes d wait for a worker, which imports the image.
func submitImage(d *starling.Deployment, image string) error {
	d.Image = image
	return d.Spec.CheckImage(image)
}
