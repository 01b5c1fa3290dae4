package fullcell

import (
	"fmt"
	"maps"
	"math/bits"
	"slices"

	"github.com/starlingdeploy/starling/bench/trial"
)

type result struct {
	Machines      int     `json:"machines"`
	Healthy       int     `json:"healthy"`
	Chunks        int     `json:"chunks"`
	LastS         float64 `json:"last_s"`
	MedianS       float64 `json:"median_s"`
	BoundS        float64 `json:"bound_s"`
	CacheCopies   float64 `json:"cache_copies"`
	FalseFailures int     `json:"false_failures"`
	PeakMemoryMB  float64 `json:"peak_memory_mb"`

	Broken map[defect]int `json:"broken,omitempty"`

	ChunkSizes []int      `json:"chunk_sizes,omitempty"` // only from the child to its parent
	Simulated  *simulated `json:"simulated,omitempty"`

	Steps    map[string]*stepResult `json:"steps"`
	Missed   []string               `json:"missed,omitempty"` // targets
	Error    string                 `json:"error,omitempty"`  // why the run ended early
	Computer trial.Computer         `json:"computer"`
}

// stepResult has the figures that apply to a step. metrics describes them.
type stepResult struct {
	VirtualS          float64 `json:"virtual_s"`
	CPUS              float64 `json:"cpu_s"`
	FalseFailures     int     `json:"false_failures"`
	SerfFalseFailures int     `json:"serf_false_failures,omitzero"` // before the agents' own pings
	TrueFailures      int     `json:"true_failures,omitzero"`

	FetchedS     float64  `json:"fetched_s,omitzero"`
	HealthyS     float64  `json:"healthy_s,omitzero"`
	SwitchedS    float64  `json:"switched_s,omitzero"`
	DetectedS    *float64 `json:"detected_s,omitempty"`
	CountsRightS *float64 `json:"counts_right_s,omitempty"`
	RotatedS     float64  `json:"rotated_s,omitzero"`

	MachineBytes     float64 `json:"machine_bytes,omitzero"`
	ServerBytes      float64 `json:"server_bytes,omitzero"`
	LogEntries       uint64  `json:"log_entries,omitzero"`
	MachineBytesPerS float64 `json:"machine_bytes_per_s,omitzero"`
}

func metrics() []trial.Metric {
	lower := func(name, unit, help string) trial.Metric {
		return trial.Metric{Name: name, Unit: unit, Better: trial.Lower, Help: help}
	}
	return []trial.Metric{
		lower("last_s", "s", "from the first deployment's submission until the last machine without a defect holds every byte"),
		lower("median_s", "s", "until half of the machines do"),
		{Name: "bound_s", Unit: "s", Exact: true, Help: "the least possible time for equal chunks (Mundinger, Weber and Weiss)"},
		{Name: "simulated.last_s", Unit: "s", Help: "the simulator's prediction of last_s"},
		{Name: "simulated.last_off", Unit: "share", Help: "last_s over that prediction, less 1"},
		{Name: "healthy", Unit: "machines", Better: trial.Higher, Help: "whose current release has the right content"},
		lower("cache_copies", "copies", "of the artifact that left the cache, with headers"),
		lower("false_failures", "machines", "declared failed by a machine that could reach them, summed over the steps"),
		lower("steps.*.fetched_s", "s", "until the last machine holds the artifact"),
		lower("steps.*.healthy_s", "s", "until the deployment has succeeded"),
		lower("steps.*.switched_s", "s", "until the last machine has switched"),
		lower("steps.*.detected_s", "s", "from the fault's start until the servers' counts stay right; absent if they were not"),
		lower("steps.*.counts_right_s", "s", "the same from the fault's end"),
		lower("steps.*.rotated_s", "s", "until every machine has only the new key"),
		lower("steps.*.machine_bytes", "B", "sent by a machine during the deployment, mean"),
		lower("steps.*.server_bytes", "B", "sent and received by all servers during it"),
		lower("steps.*.log_entries", "entries", "in Raft during it"),
		lower("steps.*.machine_bytes_per_s", "B/s", "sent by an idle machine, mean"),
		lower("peak_memory_mb", "MB", "of the whole process"),
	}
}

// bound returns the least time in which one seed can send equal chunks to all machines.
func bound(machines, chunks int, bytes, bitsPerSecond int64) float64 {
	return 8 * float64(bytes) / float64(bitsPerSecond) * (1 + float64(bits.Len(uint(machines))-1)/float64(chunks))
}

// noteMisses compares the figures with the targets in docs/contributing/full-cell.md.
func (r *result) noteMisses() {
	check := func(name string, value, limit float64) {
		if value > limit {
			r.Missed = append(r.Missed, trial.Miss(fmt.Sprintf("%s is %.4g, over %.4g", name, value, limit)))
		}
	}
	check("last_s", r.LastS, 1.5*r.BoundS+1)
	check("cache_copies", r.CacheCopies, 3)
	for _, name := range slices.Sorted(maps.Keys(r.Steps)) {
		s := r.Steps[name]
		check(name+".false_failures", float64(s.FalseFailures), 0)
		check(name+".switched_s", s.SwitchedS, 2)
		if s.CountsRightS != nil {
			check(name+".counts_right_s", *s.CountsRightS, countsRightWithin.Seconds())
		}
	}
}
