package traffic

import (
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Analysis follows the traffic of one deployment through its waves and its watch period. It is for one goroutine at a time.
//
// Each region is tested for harm by itself, so that neither its outages nor its faults are mixed with the traffic of others.
// A wave passes on the sum of its regions.
type Analysis struct {
	deployment string
	settings   *starling.TrafficAnalysis
	reports    map[string]*starling.TrafficReport // the last of each region
	regions    map[string]*comparison
	wave       wave

	healthWindow time.Duration // for which a settled wave's machines have already counted requests

	repeats map[string]bool   // later deployments of the same release
	before  map[string]counts // by region: the traffic before the release, which machines forget at a repeat

	rules
}

// NewAnalysis returns an analysis without evidence. spec must have a traffic block.
func NewAnalysis(deployment string, spec *starling.DeploySpec) *Analysis {
	return &Analysis{
		deployment: deployment, settings: spec.Strategy.Traffic.WithDefaults(), regions: map[string]*comparison{},
		cautious: spec.Strategy.MaxFailed == starling.MaxFailedAuto, awaits: spec.Strategy.AwaitVisitors,
		repeats: map[string]bool{}, before: map[string]counts{}, healthWindow: spec.HealthWindow(),
	}
}

// Include counts the requests of a deployment that runs the same release, from now on.
func (a *Analysis) Include(deployment string) {
	if deployment != a.deployment {
		a.repeats[deployment] = true
	}
}

// Restart says that the release's processes are being replaced, which begins another warm-up.
func (a *Analysis) Restart(now time.Time) {
	for _, c := range a.regions {
		c.switchedAt = now
	}
}

// read splits a region's traffic since its last report between the release and all others.
func (a *Analysis) read(region string, report *starling.TrafficReport) (r reading) {
	for _, t := range increments(report, a.reports[region]) {
		if t.Deployment == a.deployment || a.repeats[t.Deployment] {
			r.fresh = Add(r.fresh, t)
		} else {
			r.baseline = Add(r.baseline, t)
		}
	}
	if before, known := a.before[region]; known && len(a.repeats) > 0 {
		r.fresh.Before = before
	} else if r.fresh.Machines > 0 {
		a.before[region] = r.fresh.Before
	}
	return r
}

// Observe takes the present report of each region, and keeps the map. Reports may be nil or repeated.
func (a *Analysis) Observe(reports map[string]*starling.TrafficReport, now time.Time) {
	readings := make(map[string]reading, len(reports))
	var everywhere starling.ReleaseTraffic
	var ofWave reading
	for region, report := range reports {
		r := a.read(region, report)
		readings[region], everywhere = r, Add(everywhere, r.baseline)
		if slices.Contains(a.wave.Regions, region) {
			ofWave = reading{Add(ofWave.fresh, r.fresh), Add(ofWave.baseline, r.baseline)}
		}
	}
	a.reports = reports
	for region, r := range readings {
		if r.fresh.Machines == 0 {
			delete(a.regions, region)
			continue
		}
		if r.baseline.Machines == 0 || r.brokenErrorRate() > maxBaselineRate {
			r.baseline = everywhere
			r.baseline.RateBefore = 0 // other regions have their own visitors
			if r.fresh.Before.Requests < minTimedHistory {
				r.baseline.Before.Latency = nil // another region's latency is no reference for this one
			}
		}
		if a.regions[region] == nil {
			a.regions[region] = newComparison(a.rules)
		}
		a.regions[region].observe(&r, a.settings.WarmUp.D(), now)
	}
	a.wave.observe(&ofWave, now)
}

// Harm describes how the release is worse than the previous one, or returns "" if that has not been shown.
// left is the time until its watch ends. In the watch's last sparseWindow, as at the end of a wave's wait, likely harm is enough.
func (a *Analysis) Harm(left time.Duration) string {
	if reason, _ := a.harm(false); reason != "" || left > sparseWindow {
		return reason
	}
	for _, region := range a.regionNames() {
		if c := a.regions[region]; c.likelyFailsMany() {
			return "in region " + region + ", errors have risen: " + c.sum.String()
		}
	}
	return ""
}

// harm describes the first region in which a test has shown harm, and returns its traffic. settled says that all machines of
// the wave have switched. Until then, a release that fails every request may only have started on a broken machine.
func (a *Analysis) harm(settled bool) (string, *reading) {
	var release counts
	for _, c := range a.regions {
		release = release.Add(c.sum.fresh.Total)
	}
	neverServed := settled && release.Errors == release.Requests && release.Errors >= totalFailureErrors
	for _, region := range a.regionNames() {
		if c := a.regions[region]; c.suspect() {
			if reason := c.harm(falseAlarmRate/float64(testsPerRegion*len(a.reports)), neverServed); reason != "" {
				return "in region " + region + ", " + reason, &c.suspected
			}
		}
	}
	return "", nil
}

func (a *Analysis) regionNames() []string { return slices.Sorted(maps.Keys(a.regions)) }

func (a *Analysis) anyRegion(holds func(*comparison) bool) bool {
	for _, c := range a.regions {
		if holds(c) {
			return true
		}
	}
	return false
}
