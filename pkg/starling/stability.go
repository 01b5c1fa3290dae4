package starling

import "slices"

// Stability says what the problems of a set of machines show about a goal's release. It qualifies Counts and Ailing.
type Stability struct {
	// Of the machines that Counts awaits:
	Interrupted int `json:"interrupted,omitempty"` // a large wave may end without them
	Starting    int `json:"starting,omitempty"`    // of those: have just booted or returned to service

	// Of the ailing machines:
	Excused int `json:"excused,omitempty"` // are starting, or run another release

	// Of the failed machines without a fault:
	NotRunning   int `json:"not_running,omitempty"`  // have not switched to the release
	Inconclusive int `json:"inconclusive,omitempty"` // of those: might have failed with any release

	// Only with MaxFailedAuto, of the machines that run the release:
	Crashed  int       `json:"crashed,omitempty"` // those with a recent crash
	Recent   CrashRate `json:"recent,omitzero"`
	Previous CrashRate `json:"previous,omitzero"` // of the release that they ran before

	// Only with MaxFailedAuto, of the machines that run the release, or the earlier one until their turn:
	Filled     int `json:"filled,omitempty"`      // their disk has become full since it started there
	FilledDown int `json:"filled_down,omitempty"` // of those: it is unhealthy

	Earlier EarlierRelease `json:"earlier,omitzero"`
}

// EarlierRelease counts the problems of the release that machines keep running until a goal's rollout reaches them.
// The watch of that release is judged by these counts meanwhile.
type EarlierRelease struct {
	Unhealthy int       `json:"unhealthy,omitempty"`
	Crashed   int       `json:"crashed,omitempty"` // this and the rates are as in Stability
	Recent    CrashRate `json:"recent,omitzero"`
	Previous  CrashRate `json:"previous,omitzero"`
}

func (e EarlierRelease) add(o EarlierRelease) EarlierRelease {
	return EarlierRelease{e.Unhealthy + o.Unhealthy, e.Crashed + o.Crashed, e.Recent.add(o.Recent), e.Previous.add(o.Previous)}
}

// CrashRate is the number of crashes in a running time. Both are sums over machines.
type CrashRate struct {
	Crashes int64 `json:"crashes,omitempty"`
	Seconds int64 `json:"seconds,omitempty"`
}

// MaxCrashRateValue bounds both numbers of one machine's CrashRate.
const MaxCrashRateValue = 1 << 30

func (r CrashRate) add(o CrashRate) CrashRate {
	return CrashRate{r.Crashes + o.Crashes, r.Seconds + o.Seconds}
}

// Add merges the values of disjoint sets of machines.
func (s Stability) Add(o Stability) Stability {
	return Stability{
		Interrupted: s.Interrupted + o.Interrupted, Starting: s.Starting + o.Starting, Excused: s.Excused + o.Excused,
		NotRunning: s.NotRunning + o.NotRunning, Inconclusive: s.Inconclusive + o.Inconclusive,
		Crashed: s.Crashed + o.Crashed, Recent: s.Recent.add(o.Recent), Previous: s.Previous.add(o.Previous),
		Filled: s.Filled + o.Filled, FilledDown: s.FilledDown + o.FilledDown, Earlier: s.Earlier.add(o.Earlier),
	}
}

// Checked returns s, or the zero value if a count is negative or too high for that number of machines.
func (s Stability) Checked(machines int) Stability {
	e := &s.Earlier
	counts := []int{s.Interrupted, s.Starting, s.Excused, s.NotRunning, s.Inconclusive, s.Crashed, s.Filled, s.FilledDown, e.Unhealthy, e.Crashed}
	sums := []int64{
		s.Recent.Crashes, s.Recent.Seconds, s.Previous.Crashes, s.Previous.Seconds,
		e.Recent.Crashes, e.Recent.Seconds, e.Previous.Crashes, e.Previous.Seconds,
	}
	if slices.Min(counts) < 0 || slices.Max(counts) > machines || slices.Min(sums) < 0 || slices.Max(sums) > int64(machines)*MaxCrashRateValue {
		return Stability{}
	}
	return s
}
