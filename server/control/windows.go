package control

import (
	"reflect"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// windows adds the bake time and health windows of the step that is ending to the deployment's totals. A health
// window counts only if a machine waited for it: a wave may be empty, and machines that already run the release are
// healthy at once.
func (c *Deciding) windows(counts starling.Counts, bake time.Duration) starling.Windows {
	bake = max(bake, c.measured())
	w, spec := c.Dep.AppTime.Windows, &c.Dep.Spec.Deploy
	window := spec.HealthWindow()
	if spec.Supervised() && slices.ContainsFunc(spec.Parts(), func(p starling.Part) bool { return p.Deploy.Health == nil }) {
		window = max(window, starling.SettleTime)
	}
	if switched := counts.Healthy - w.Healthy; switched > 0 && window > 0 && !c.runsAlready() {
		passed := int(max(0, c.Obs.Now.Sub(c.Dep.WaveAt)-bake) / window)
		w.WindowsMS += int64(min(passed, c.switchGroups(switched, counts.Target))) * window.Milliseconds()
	}
	w.WindowsMS += bake.Milliseconds()
	w.Healthy = counts.Healthy
	return w
}

// switchGroups returns in how many successive groups max_unavailable lets so many of an app's machines switch.
func (c *Deciding) switchGroups(switched, machines int) int {
	spec := &c.Dep.Spec.Deploy
	_, replaces := c.View.Release(c.Dep.App)
	limit, limited := spec.Strategy.UnavailableLimit(machines)
	if !replaces || !limited || !slices.ContainsFunc(spec.SwitchPlans(), func(p starling.SwitchPlan) bool { return !p.Overlap }) {
		return 1
	}
	return (switched + limit - 1) / limit
}

// runsAlready reports whether the deployment redeploys the app's current release.
func (c *Deciding) runsAlready() bool {
	r, ok := c.View.Release(c.Dep.App)
	return ok && c.Dep.Order == "" && r.Artifact == c.Dep.Artifact && reflect.DeepEqual(r.Deploy, c.Dep.Spec.Deploy)
}
