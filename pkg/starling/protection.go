package starling

import (
	"cmp"
	"slices"
	"time"
)

// Protection names a part of the default strategy that a user can turn off. Strategy.Disabled lists these, because a zero
// value in the strategy means the default.
type Protection string

// The values of Strategy.Disabled.
const (
	ProtectionAwaitVisitors Protection = "await_visitors"
	ProtectionCompare       Protection = "compare" // traffic analysis
	ProtectionWatch         Protection = "watch"
)

const defaultWatch = 2 * time.Minute

// Disables reports whether the user has turned a protection off.
func (s *Strategy) Disables(p Protection) bool { return slices.Contains(s.Disabled, p) }

// DisableStated adds to Disabled the protections that a file or request has explicitly set to zero or false. awaitVisitors is nil if it was left out.
func (s *Strategy) DisableStated(awaitVisitors *bool, watch bool) {
	if awaitVisitors != nil && !*awaitVisitors {
		s.Disabled = append(s.Disabled, ProtectionAwaitVisitors)
	}
	if watch && s.Traffic != nil && s.Traffic.Watch == 0 {
		s.Disabled = append(s.Disabled, ProtectionWatch)
	}
}

// protect gives a spec the default strategy, in each setting that the user has not stated. SetDefaults must have run.
func (d *DeploySpec) protect(stated Strategy) {
	s, runs := &d.Strategy, d.Supervised() || d.SystemdUnit != ""
	s.MaxFailed = cmp.Or(stated.MaxFailed, MaxFailedAuto)
	if len(stated.Waves) == 0 && (runs || d.Health != nil || d.Hooks.OnMachines()) {
		s.Waves = []string{"1", "10%", "100%"}
	}
	if runs { // also where releases overlap, because a machine may find that they cannot
		s.MaxUnavailable = cmp.Or(s.MaxUnavailable, "25%")
	}

	if d.hasFilledWatch(stated.Traffic) { // it was read back, and the rest of the spec may have changed
		stated.Traffic, s.Traffic = nil, nil
	}
	traffic := *cmp.Or(stated.Traffic, &TrafficAnalysis{})
	s.Disabled = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(s.Disabled))), func(p Protection) bool {
		return p == ProtectionWatch && traffic.Watch != 0 || p == ProtectionAwaitVisitors && s.AwaitVisitors
	})
	if _, nameTaken := s.Metrics[TrafficMetric]; !d.Supervised() || nameTaken {
		return
	}
	if s.AutoRevert && !s.Disables(ProtectionWatch) {
		setDur(&traffic.Watch, defaultWatch)
	}
	if s.Traffic = traffic.WithDefaults(); traffic == (TrafficAnalysis{}) && !d.seesRequests() {
		s.Traffic = nil
	} else if stated.Traffic == nil && !d.seesRequests() {
		s.Traffic.BriefWaits = false
	}
	s.AwaitVisitors = s.AwaitVisitors || d.ComparesRequests() && !s.Disables(ProtectionAwaitVisitors)
}

// hasFilledWatch reports whether t is the default watch that protect fills in. If t has BriefWaits, the user may have written
// the same values, so it then counts as filled in only if the spec allows no watch.
func (d *DeploySpec) hasFilledWatch(t *TrafficAnalysis) bool {
	if t == nil || t.Watch.D() != defaultWatch || t.WarmUp == nil || t.WarmUp.D() != defaultWarmUp || t.Patience == 0 || !t.hasDefaultWait() {
		return false
	}
	return !d.Strategy.AutoRevert || !d.Supervised() || !t.BriefWaits && !d.seesRequests()
}

// WithoutFilledWatch returns the app as a request sends it. Servers fill in the same watch, and those of 0.7.0 would refuse it.
func (a App) WithoutFilledWatch() App {
	if s := &a.Deploy.Strategy; a.Deploy.hasFilledWatch(s.Traffic) && !s.Disables(ProtectionWatch) {
		s.Traffic = nil
	}
	return a
}

func (s *Strategy) checkDisabled() error {
	for _, p := range s.Disabled {
		if !slices.Contains([]Protection{ProtectionAwaitVisitors, ProtectionCompare, ProtectionWatch}, p) {
			return Invalidf("deploy.strategy.disabled", "%.40q: use await_visitors, compare or watch", p)
		}
	}
	return nil
}
