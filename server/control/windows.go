package control

import (
	"reflect"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// windows adds the bake time and health window of the step that is ending to the deployment's totals. The health
// window counts only if a machine waited for it: a wave may be empty, and machines that already run the release are
// healthy at once.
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

// runsAlready reports whether the deployment redeploys the app's current release.
func (c *Deciding) runsAlready() bool {
	r, ok := c.View.Release(c.Dep.App)
	return ok && c.Dep.Order == "" && r.Artifact == c.Dep.Artifact && reflect.DeepEqual(r.Deploy, c.Dep.Spec.Deploy)
}
