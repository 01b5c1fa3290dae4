package starling

import (
	"math"
	"slices"
)

// The buckets of a Durations: each is durationGrowth times as wide as the one before, the
// first ends at a millisecond, the last holds what takes longer than all others.
const (
	durationGrowth  = 1.2
	durationBuckets = 96 // up to about 9 hours
)

// Durations is a histogram of durations that can be merged, with a relative error of 10 % at most. Each element
// is the count of one bucket. The buckets have equal width on a logarithmic scale (Masson, Rim and Lee:
// DDSketch, VLDB 2019). The slice ends with the highest bucket in use.
type Durations []int

// Count adds a duration in milliseconds.
func (d *Durations) Count(ms int64) {
	i := 0
	if ms > 1 {
		i = min(durationBuckets-1, int(math.Ceil(math.Log(float64(ms))/math.Log(durationGrowth))))
	}
	for len(*d) <= i {
		*d = append(*d, 0)
	}
	(*d)[i]++
}

// Add merges two sketches.
func (d Durations) Add(o Durations) Durations {
	if len(d) < len(o) {
		d, o = o, d
	}
	d = slices.Clone(d[:min(len(d), durationBuckets)])
	for i := range min(len(o), len(d)) {
		d[i] += o[i]
	}
	return d
}

// Quantile returns the duration in milliseconds below which a share q of them lies, 0 if
// there are none.
func (d Durations) Quantile(q float64) int64 {
	total := 0
	for _, n := range d {
		total += n
	}
	if total == 0 {
		return 0
	}
	rank := min(total-1, max(0, int(q*float64(total))))
	for i, n := range d {
		if rank -= n; rank < 0 {
			return int64(math.Pow(durationGrowth, float64(i)-0.5))
		}
	}
	return 0
}

// Quantiles are some of a distribution, in milliseconds.
type Quantiles struct {
	P50 int64 `json:"p50"`
	P90 int64 `json:"p90"`
	P99 int64 `json:"p99"`
}

// Quantiles returns the usual ones, nil of nothing.
func (d Durations) Quantiles() *Quantiles {
	if len(d) == 0 {
		return nil
	}
	return &Quantiles{d.Quantile(0.5), d.Quantile(0.9), d.Quantile(0.99)}
}
