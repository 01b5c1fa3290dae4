package rig

import (
	"fmt"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/starlingdeploy/starling/bench/trial"
)

// NewLatencies returns a histogram of microseconds up to a minute.
func NewLatencies() *hdrhistogram.Histogram { return hdrhistogram.New(1, 60_000_000, 3) }

// Record notes a latency; one beyond the histogram's end counts as the longest.
func Record(h *hdrhistogram.Histogram, d time.Duration) error {
	return h.RecordValue(min(max(d.Microseconds(), 1), 60_000_000))
}

// Latencies is a distribution with its name.
type Latencies struct {
	Title string
	H     *hdrhistogram.Histogram
}

// Quantile is a distribution in a few figures.
type Quantile struct {
	P50 float64 `json:"p50"`
	P99 float64 `json:"p99"`
	Max float64 `json:"max"`
}

func QuantileMS(h *hdrhistogram.Histogram) Quantile {
	ms := func(us int64) float64 { return float64(us) / 1000 }
	return Quantile{ms(h.ValueAtQuantile(50)), ms(h.ValueAtQuantile(99)), ms(h.Max())}
}

// Quantiles lists the metrics of a Quantile in milliseconds.
func Quantiles(name, help string) []trial.Metric {
	return []trial.Metric{
		{Name: name + ".p50", Unit: "ms", Better: trial.Lower, Help: help + ", median"},
		{Name: name + ".p99", Unit: "ms", Better: trial.Lower, Help: help + ", 99th percentile"},
		{Name: name + ".max", Unit: "ms", Help: help + ", longest"},
	}
}

// LatencyHistogram draws latencies in microseconds, in bins that each grow by a quarter.
func LatencyHistogram(title string, h *hdrhistogram.Histogram) trial.Histogram {
	out := trial.Histogram{Title: title, Unit: "ms", Log: true, Bins: []trial.Bin{}}
	const grow = 1.25
	for _, b := range h.Distribution() {
		ms := float64(b.From+b.To) / 2000
		for b.Count > 0 && (len(out.Bins) == 0 || ms >= out.Bins[len(out.Bins)-1].To) {
			from := ms
			if n := len(out.Bins); n > 0 {
				from = out.Bins[n-1].To
			}
			out.Bins = append(out.Bins, trial.Bin{From: from, To: from * grow})
		}
		if b.Count > 0 {
			out.Bins[len(out.Bins)-1].Count += b.Count
		}
	}
	for _, q := range []float64{50, 99} {
		at := float64(h.ValueAtQuantile(q)) / 1000
		out.Marks = append(out.Marks, trial.Mark{At: at, Label: fmt.Sprintf("p%.0f", q), Title: fmt.Sprintf("%.2f ms", at)})
	}
	return out
}
