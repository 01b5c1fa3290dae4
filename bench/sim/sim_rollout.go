package sim

import (
	"time"

	"github.com/starlingdeploy/starling/bench/sim/swarmsim"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// SimRollout is what follows a simulated transfer. Its times are given, not simulated, and none of them overlap.
type SimRollout struct {
	Waves  int           // each covers all regions; 0: no rollout
	Unpack time.Duration // from a machine's last byte until the release is staged
	Health time.Duration // from a machine's switch until it is healthy
	Report time.Duration // for a wave's goal and reports within a region
}

func (r SimRollout) check() error {
	const maxWaves = 1000
	if min(r.Unpack, r.Health, r.Report) < 0 || max(r.Unpack, r.Health, r.Report) > 24*time.Hour {
		return starling.Invalidf("waves", "--unpack, --wave-health and --wave-report must be between 0 and 24h")
	}
	return trial.Between("waves", r.Waves, 0, maxWaves)
}

// healthy returns when the home knows that the last wave has ended, or 0 without waves.
// Staging needs one goal and one round of reports, as each wave does.
func (r SimRollout) healthy(transfer swarmsim.FleetResult) time.Duration {
	if r.Waves == 0 {
		return 0
	}
	round := r.Report + 2*transfer.Farthest
	return transfer.Last + r.Unpack + round + time.Duration(r.Waves)*(r.Health+round)
}
