package starling

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Rank orders the machines of a deployment: waves take the lowest first. Its upper bits are the
// place that a Cutoff compares, and the lower ones break ties.
type Rank uint64

const rankTieBits = 20

// RankOf returns a machine's rank in a deployment.
func RankOf(machine, deployment string) Rank {
	sum := sha256.Sum256([]byte(deployment + "\x00" + machine))
	v := binary.BigEndian.Uint64(sum[:])
	return Rank(v%uint64(CutoffAll)<<rankTieBits | v>>(64-rankTieBits))
}

// Limit returns the lowest rank that c does not select.
func (c Cutoff) Limit() Rank { return Rank(c) << rankTieBits }

// Cutoff returns the lowest cutoff that selects r.
func (r Rank) Cutoff() Cutoff { return Cutoff(r>>rankTieBits) + 1 }

// PoolKey names a set of machines in Goal.RankLimits: the targets in one zone with one DeploySpec.ProcessSet, or all machines of
// a region that are to stop the app.
func PoolKey(region, zone, processes string, leaving bool) string {
	if leaving {
		return region
	}
	if processes != "" {
		return region + "#" + processes + "/" + zone
	}
	return region + "/" + zone
}

// Selects reports whether the waves so far include a machine. g must be the goal as it is in the
// machine's region. leaving says that the machine is to stop the app.
func (g *Goal) Selects(n *Node, leaving bool) bool {
	return g.Cutoff == CutoffAll || RankOf(n.Name, g.Deployment) < max(g.Cutoff.Limit(), g.RankLimits[PoolKey(n.Region, n.Zone, g.Deploy.ProcessSet(n), leaving)])
}

// WavePool describes a set of live machines from which the home fills a wave.
type WavePool struct {
	Zone    string `json:"zone,omitempty"`
	Leaving bool   `json:"leaving,omitempty"`
	// Processes is the DeploySpec.ProcessSet of its machines.
	Processes string `json:"processes,omitempty"`
	// ByCutoff says that the pool is the whole region, and that only the region's cutoff selects from it.
	ByCutoff  bool `json:"by_cutoff,omitempty"`
	Live      int  `json:"live"`
	Selected  int  `json:"selected"`
	Suspected int  `json:"suspected,omitempty"` // of Selected: no longer seen, but within the grace period
	// Next samples the ranks of the unselected machines in ascending order: each of the first 32, then at steps of a sixteenth.
	Next []Rank `json:"next,omitempty"`
}

// PassedWave records a step that ended with healthy machines.
type PassedWave struct {
	Wave    int `json:"wave"`    // as Deployment.Wave
	Healthy int `json:"healthy"` // in the step's regions
}

// waveCount parses a wave that is a number of machines.
func waveCount(wave string) (int, bool) {
	n, err := strconv.Atoi(strings.TrimSpace(wave))
	return n, err == nil
}

// HasCounts reports whether any wave is a number of machines.
func (s *Strategy) HasCounts() bool {
	return slices.ContainsFunc(s.Waves, func(w string) bool {
		_, ok := waveCount(w)
		return ok
	})
}

// WaveSize returns how many of the live machines have switched once the wave with this index in
// Waves is complete. Percentages round up, and no wave is smaller than an earlier one.
func (s *Strategy) WaveSize(wave, live int) int {
	const all = int64(CutoffAll)
	size := 0
	for _, w := range s.Waves[:min(max(wave+1, 0), len(s.Waves))] {
		if n, ok := waveCount(w); ok {
			size = max(size, n)
		} else if share, err := ParsePercent(w); err == nil {
			parts := int64(math.Round(share * float64(all))) // in floating point, 7% of 100 exceeds 7
			size = max(size, int((parts*int64(live)+all-1)/all))
		}
	}
	return min(size, live)
}

// DeadlineWarning explains why the waits of d's strategy may not fit its deadline. It is empty if they do.
func (d *Deployment) DeadlineWarning() string {
	spec := &d.Spec.Deploy
	steps := max(len(d.Steps()), len(spec.Strategy.Waves))
	bake, metrics := min(spec.Strategy.Bake.D(), MaxDeadline), spec.Strategy.MetricsTake()
	if d.IgnoreMetrics != nil {
		metrics = 0
	}
	// Metrics are measured during the bake, and the last step does not bake.
	total := time.Duration(steps-1)*max(bake, metrics) + metrics + time.Duration(steps)*spec.HealthWindow()
	if total < spec.Deadline.D() {
		return ""
	}
	return fmt.Sprintf("bakes, metric windows and health checks of all waves can take %s, but deploy.deadline is %s: raise the deadline or shorten them",
		Duration(total), spec.Deadline)
}
