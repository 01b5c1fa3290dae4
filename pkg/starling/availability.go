package starling

import (
	"cmp"
	"time"
)

// CauseAwaitsTurn is the cause of the remark of a machine that waits because of max_unavailable.
const CauseAwaitsTurn Cause = "awaits_turn"

// maxDeregisterDelay bounds DeploySpec.DeregisterDelay.
const maxDeregisterDelay = 10 * time.Minute

// UnavailableLimit returns on how many of a region's machines the app may be stopped at one time. A share is rounded
// down, but to no less than one machine. ok is false if the strategy sets no limit.
func (s *Strategy) UnavailableLimit(machines int) (limit int, ok bool) {
	a, err := ParseAllowance(s.MaxUnavailable)
	switch {
	case err != nil, a.Auto:
		return 0, false
	case a.Machines >= 0:
		return a.Machines, a.Machines > 0
	}
	const roundingError = 1e-9 // 0.29 * 100 is below 29
	return max(1, int(a.Share*float64(machines)+roundingError)), a.Share > 0
}

// DelaysStops reports whether the spec has a setting that Deployment.AtOnce overrides.
func (d *DeploySpec) DelaysStops() bool {
	return d.Strategy.MaxUnavailable != "" || d.DeregisterDelay != 0
}

// WithAvailabilityOf returns an earlier release's spec with the max_unavailable and deregister_delay of current, where
// that sets them. They describe today's fleet and load balancer, so a rollback, revert or restart must not lose them.
func (d DeploySpec) WithAvailabilityOf(current *DeploySpec) DeploySpec {
	d.Strategy.MaxUnavailable = cmp.Or(current.Strategy.MaxUnavailable, d.Strategy.MaxUnavailable)
	if d.Strategy.ProgressDeadline > 0 { // it allowed only for the earlier delay
		d.Strategy.ProgressDeadline = min(d.Strategy.ProgressDeadline+max(0, current.DeregisterDelay-d.DeregisterDelay), Duration(MaxDeadline))
	}
	d.DeregisterDelay = cmp.Or(current.DeregisterDelay, d.DeregisterDelay)
	return d
}

// StartLimit returns the longest time that the spec's health checks allow for a start.
func (d *DeploySpec) StartLimit() (limit time.Duration) {
	for _, part := range d.Parts() {
		if check := part.Deploy.Health; check != nil {
			limit = max(limit, check.Deadline.D())
		}
	}
	return limit
}

func (d *DeploySpec) checkAvailability() error {
	if _, ok := d.Strategy.UnavailableLimit(1); !ok && d.Strategy.MaxUnavailable != "" {
		return Invalidf("deploy.strategy.max_unavailable", "%.40q: want a number of machines or a percentage, above zero", d.Strategy.MaxUnavailable)
	}
	if d.DeregisterDelay < 0 || d.DeregisterDelay.D() > maxDeregisterDelay {
		return Invalidf("deploy.deregister_delay", "%s is not between 0s and %s", d.DeregisterDelay, maxDeregisterDelay)
	}
	return nil
}
