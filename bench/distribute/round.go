package distribute

import (
	"runtime"
	"slices"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Round is one distribution by one system.
type Round struct {
	System string `json:"system"` // starling, or a rival's name
	// Seconds from the start until each machine held every byte, in the machines' order; 0: it
	// was harmed by a fault.
	DoneS       []float64    `json:"done_s"`
	LastS       float64      `json:"last_s"`
	MedianS     float64      `json:"median_s"`
	CPUSPerGB   float64      `json:"cpu_s_per_gb"` // of all its processes, per 10^9 bytes delivered
	IdleShare   float64      `json:"idle_share"`   // of the host's cores, until the last machine held every byte
	WireCopies  float64      `json:"wire_copies"`  // out of the seeds, headers included
	RSSMBMax    float64      `json:"rss_mb_max"`   // of the largest process
	CacheCopies float64      `json:"cache_copies,omitempty"`
	DurableS    float64      `json:"durable_s,omitempty"` // until the last had synced them to disk as well
	Samples     []rig.Sample `json:"samples,omitempty"`

	FurtherLastS []float64 `json:"further_last_s,omitempty"` // of the deployments after the first
	Symptoms     *Symptoms `json:"symptoms,omitempty"`

	Machines []string       `json:"machines,omitempty"` // names
	Phase    starling.Phase `json:"phase,omitempty"`    // the deployment's last
	Faults   []*FaultResult `json:"faults,omitempty"`
	Delta    *DeltaResult   `json:"delta,omitempty"`
	Cells    *CellsResult   `json:"cells,omitempty"`
}

// finish derives the figures of a round from the machines' times.
func (r *Round) finish(bytes int64, cpuS float64) {
	done := sortedDone(r)
	if len(done) == 0 {
		return
	}
	r.LastS, r.MedianS = done[len(done)-1], done[(len(done)-1)/2]
	r.CPUSPerGB = cpuS / (float64(bytes) * float64(len(done)) / 1e9)
}

// idleShare returns the share of the host's cores that was idle during the transfer, or 0 without two samples.
func (r *Round) idleShare() float64 {
	end := slices.IndexFunc(r.Samples, func(x rig.Sample) bool { return x.AtS >= r.LastS })
	if end < 1 {
		return 0
	}
	first, last := r.Samples[0], r.Samples[end]
	return min((last.IdleS-first.IdleS)/(last.AtS-first.AtS)/float64(runtime.NumCPU()), 1)
}

// spread sums up f over the rounds of one system; with an even number the lower median.
func spread(rounds []*Round, system string, f func(*Round) float64) rig.Spread {
	return rig.SpreadOf(slices.DeleteFunc(slices.Clone(rounds), func(r *Round) bool { return r.System != system }), f)
}
