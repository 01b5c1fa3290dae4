package rig

import (
	"fmt"
	"slices"
	"strconv"
)

// Spread is a figure over several rounds.
type Spread struct {
	Median float64 `json:"median"`
	Min    float64 `json:"min"`
	Max    float64 `json:"max"`
}

func (s Spread) Text() string {
	if s.Min == s.Max {
		return Fixed(s.Median)
	}
	return fmt.Sprintf("%s (%s – %s)", Fixed(s.Median), Fixed(s.Min), Fixed(s.Max))
}

func Fixed(v float64) string { return strconv.FormatFloat(v, 'f', 2, 64) }

// SpreadOf sums up f over all; of an even number the lower median.
func SpreadOf[T any](all []T, f func(T) float64) Spread {
	if len(all) == 0 {
		return Spread{}
	}
	v := make([]float64, len(all))
	for i, x := range all {
		v[i] = f(x)
	}
	slices.Sort(v)
	return Spread{Median: v[(len(v)-1)/2], Min: v[0], Max: v[len(v)-1]}
}
