package control

import (
	"reflect"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// windows adds the step that ends now, after a bake, to those before. Its health window counts only if some machine has
// sat through it: a wave may choose none, and machines that run the release already are healthy at once.
func (c *Deciding) windows(healthy int, bake time.Duration) starling.Windows {
	bake = max(bake, c.measured())
	w := c.Dep.AppTime.Windows
	window := c.Dep.Spec.Deploy.HealthWindow()
	if healthy > w.Healthy && c.Obs.Now.Sub(c.Dep.WaveAt) >= window+bake && !c.runsAlready() {
		w.WindowsMS += window.Milliseconds()
	}
	w.WindowsMS += bake.Milliseconds()
	w.Healthy = healthy
	return w
}

// runsAlready reports whether the deployment brings the app's present release once more.
func (c *Deciding) runsAlready() bool {
	r, ok := c.View.Release(c.Dep.App)
	return ok && c.Dep.Order == "" && r.Artifact == c.Dep.Artifact && reflect.DeepEqual(r.Deploy, c.Dep.Spec.Deploy)
}
