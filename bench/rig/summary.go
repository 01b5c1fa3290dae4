package rig

import (
	"cmp"
	"slices"

	"github.com/starlingdeploy/starling/bench/trial"
)

// MedianBy returns the item whose figure is in the middle, the lower of two. It is the zero value without items.
func MedianBy[T any](all []T, figure func(T) float64) (median T) {
	if len(all) == 0 {
		return median
	}
	return slices.SortedFunc(slices.Values(all), func(a, b T) int { return cmp.Compare(figure(a), figure(b)) })[(len(all)-1)/2]
}

// Histograms draws each distribution.
func Histograms(all []Latencies) (out trial.Pictures) {
	for _, l := range all {
		out.Histograms = append(out.Histograms, LatencyHistogram(l.Title, l.H))
	}
	return out
}
