package fleetmodel

import "time"

// Meter adds up, for each hour, the time for which something was in use.
type Meter struct {
	hours map[time.Duration]time.Duration
}

// Add counts one use.
func (m *Meter) Add(from, to time.Duration) {
	if m.hours == nil {
		m.hours = map[time.Duration]time.Duration{}
	}
	for from < to {
		hour := from.Truncate(time.Hour)
		end := min(to, hour+time.Hour)
		m.hours[hour] += end - from
		from = end
	}
}

// Peak returns the mean number of uses in the busiest hour.
func (m *Meter) Peak() (uses float64) {
	for _, d := range m.hours {
		uses = max(uses, d.Hours())
	}
	return uses
}

// Mean returns the mean number of uses over a span that has all of them.
func (m *Meter) Mean(span time.Duration) float64 {
	var sum time.Duration
	for _, d := range m.hours {
		sum += d
	}
	return float64(sum) / float64(span)
}
