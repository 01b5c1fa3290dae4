package fleetmodel

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// Submission is one deployment that somebody asks for.
type Submission struct {
	At       time.Duration
	App      int
	Bytes    int64         // of the artifact
	NewBytes int64         // of those, that caches and machines lack
	Build    time.Duration // for which it holds a slot, including the upload
}

// officeHours weighs the hours of a day. The busiest hour gets its own number of submissions.
var officeHours = [24]float64{
	.2, .2, .2, .2, .2, .3, .5, .9, 1.5, 2.0, 2.2, 2.0, 1.5, 1.8, 2.2, 2.2, 2.0, 1.6, 1.0, .7, .5, .4, .3, .2,
}

const busiestHour = 14

// Hours returns the number of submissions in each hour of a day. None has more than the busiest.
func (f *Fleet) Hours() (counts [24]int) {
	counts[busiestHour] = f.BusiestHour
	for range f.Deployments - f.BusiestHour {
		next, least := 0, math.Inf(1)
		for hour, n := range counts {
			if filled := float64(n+1) / officeHours[hour]; n < f.BusiestHour && filled < least {
				next, least = hour, filled
			}
		}
		counts[next]++
	}
	return counts
}

// Submissions draws those of consecutive days, in the order of time.
func (f *Fleet) Submissions(days int) []Submission {
	random := rand.New(rand.NewPCG(f.Seed, 0))
	hours := f.Hours()
	var times []time.Duration
	for hour := range 24 * days {
		for range hours[hour%24] {
			times = append(times, time.Duration((float64(hour)+random.Float64())/24*float64(f.Span)))
		}
	}
	slices.Sort(times)
	all := make([]Submission, len(times))
	for i, at := range times {
		bytes := int64(float64(f.Artifact) * factor(random, f.ArtifactSpread))
		all[i] = f.Submission(time.Duration(float64(f.Build)*factor(random, f.BuildSpread)), bytes, random.Float64() < f.Whole)
		all[i].At, all[i].App = at, f.drawApp(random)
	}
	return all
}

// Submission returns one whose build command takes the given time. If whole is set, all of its bytes are new.
func (f *Fleet) Submission(command time.Duration, bytes int64, whole bool) Submission {
	s := Submission{Bytes: bytes, NewBytes: f.Change.Of(bytes)}
	if whole {
		s.NewBytes = bytes
	}
	upload := float64(s.NewBytes) * max(f.UploadPerGB/1e9, f.LinkFactor/(f.WorkerMbit*bytesPerMbit))
	s.Build = command + time.Duration(min(float64(bytes)*f.ScanPerGB/1e9+upload, math.MaxInt32)*float64(time.Second))
	return s
}

func (f *Fleet) drawApp(random *rand.Rand) int {
	popular := int(f.Popular * float64(f.Apps))
	switch {
	case popular == 0 || popular == f.Apps:
		return random.IntN(f.Apps)
	case random.IntN(2) == 0:
		return random.IntN(popular)
	}
	return popular + random.IntN(f.Apps-popular)
}

// factor draws from a log-normal distribution with a median of 1 and the given 95th percentile. It is cut off at the 99th.
func factor(random *rand.Rand, p95 float64) float64 {
	const z95, z99 = 1.645, 2.326
	return math.Pow(p95, min(random.NormFloat64(), z99)/z95)
}
