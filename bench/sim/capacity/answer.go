package capacity

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/starlingdeploy/starling/bench/sim/fleetmodel"
	"github.com/starlingdeploy/starling/bench/trial"
)

// Answer is what the scenario reports.
type Answer struct {
	Holds bool `json:"holds"`
	Day
	Phases map[string]Times `json:"phases_s"` // of the deployments that succeeded
	// Alone is the time of one median deployment to every machine of an idle fleet.
	Alone struct {
		Change float64 `json:"change"`
		Whole  float64 `json:"whole"`
	} `json:"alone_s"`
	// BestInTime is the share that is in time with unlimited resources.
	BestInTime float64 `json:"best_in_time"`

	Needs       map[string]Need `json:"needs"` // by flag; empty if no amount would do
	CacheDisk   float64         `json:"region_cache_bytes"`
	CachesFit   bool            `json:"caches_fit"` // their disks hold that, less the headroom
	MachineDisk float64         `json:"machine_disk_bytes"`
	// GivesOut is nil if nothing does at the loads that were tried.
	GivesOut *Limit `json:"gives_out_first"`
	Growth   []Day  `json:"growth"`
	// MostLoad is the highest load that was tried.
	MostLoad float64 `json:"most_load"`

	Assumptions []Assumption `json:"assumptions"`

	reachable bool      // unlimited resources meet the target
	seconds   []float64 // of all deployments, in rising order
}

// Day is the outcome at one load. A late deployment counts with the time of its deadline.
type Day struct {
	Load        float64 `json:"load"`
	Deployments int     `json:"deployments"`
	InTime      float64 `json:"in_time"`
	Replaced    float64 `json:"replaced"` // the share that a newer commit replaced in the queue
	Total       Times   `json:"total_s"`
}

// Times is a distribution, in seconds.
type Times struct {
	P50 float64 `json:"p50"`
	P95 float64 `json:"p95"`
}

// Need is about one resource.
type Need struct {
	Assumed float64 `json:"assumed"`
	Needed  float64 `json:"needed"`
	// GivesOutAt is the least load at which the assumed amount misses the target, if all else is unlimited. 0: none that was tried.
	GivesOutAt float64 `json:"gives_out_at_load,omitzero"`
}

// Limit has the least load at which the fleet misses the target, and the flag of what is short: a resource, cache-disk or deadline.
type Limit struct {
	What string  `json:"what"`
	Load float64 `json:"load"`
}

// resource is something that can run short. Its need is searched between least and unlimited.
type resource struct {
	flag, name, unit string
	least            float64
	field            func(*Description) *float64
}

const unlimited = 1e7

// resources are sized in this order, each with enough of the earlier ones.
var resources = []resource{
	{"wan-rate", "link between regions", "Mbit/s", 1, func(d *Description) *float64 { return &d.WANMbit }},
	{"rate", "link of a machine", "Mbit/s", 1, func(d *Description) *float64 { return &d.MachineMbit }},
	{"cores", "cores of a machine's agent", "", 0.01, func(d *Description) *float64 { return &d.Cores }},
	{"caches", "caches in each region", "", 1, func(d *Description) *float64 { return &d.Caches }},
	{"slots", "build slots", "", 1, func(d *Description) *float64 { return &d.Slots }},
}

// loads are the multiples of the described deployments that are tried.
var loads = []float64{.1, .2, .3, .4, .5, .6, .7, .8, .9, 1, 1.1, 1.2, 1.3, 1.4, 1.5, 1.75, 2, 2.5, 3, 4, 5, 6, 8, 10}

const (
	// Days are repeated up to this many deployments, so that a share of 99.9% has a meaning.
	sampleSize, mostDays = 10_000, 365
	// If fewer are in time even with unlimited resources, needs have no meaning.
	leastBestInTime = 0.9
	cachedReleases  = 5 // of each app, as in server/control/placement
)

// search runs the simulations of one answer.
type search struct {
	ctx     context.Context
	ideal   Description // with unlimited resources
	samples map[float64]*sample
}

// sample has the submissions at one load.
type sample struct {
	submissions []fleetmodel.Submission
	perDay      int
	bestLate    int // with unlimited resources
	mostLate    int // that meets the target
}

func newSearch(ctx context.Context, d Description) *search {
	for _, r := range resources {
		*r.field(&d) = unlimited
	}
	return &search{ctx: ctx, ideal: d, samples: map[float64]*sample{}}
}

// at returns the sample of a load.
func (s *search) at(load float64) *sample {
	if s.samples[load] == nil {
		f, days := s.ideal.Times(load), 1
		if f.Span >= 24*time.Hour { // a shorter span is a burst, which no other follows
			days = min(max(sampleSize/f.Deployments, 1), mostDays)
		}
		x := &sample{submissions: f.Submissions(days), perDay: f.Deployments}
		x.bestLate = play(s.ctx, &s.ideal, x.submissions, math.MaxInt).late
		x.mostLate = int((1-s.ideal.Target)*float64(len(x.submissions)) + 1e-6)
		s.samples[load] = x
	}
	return s.samples[load]
}

// holds reports whether d meets the target at a load.
func (s *search) holds(d *Description, load float64) bool {
	x := s.at(load)
	return play(s.ctx, d, x.submissions, x.mostLate).late <= x.mostLate
}

// suffices is like holds. But if the target is out of reach anyway, its margin is added to the unavoidable lateness.
func (s *search) suffices(d *Description, load float64) bool {
	x := s.at(load)
	most := x.mostLate
	if x.bestLate > most {
		most += x.bestLate
	}
	return play(s.ctx, d, x.submissions, most).late <= most
}

// need returns the least amount of a resource that suffices beside the others of d, plus the headroom.
func (s *search) need(d Description, r resource) float64 {
	low, high := r.least/2, unlimited
	for high/low > 1.02 {
		middle := math.Sqrt(low * high)
		if *r.field(&d) = middle; s.suffices(&d, 1) {
			high = middle
		} else {
			low = middle
		}
	}
	amount := max(high*(1+d.Headroom), r.least)
	step := max(math.Pow(10, math.Floor(math.Log10(amount))-1), r.least) // two digits
	return math.Round(math.Ceil(amount/step)*step*100) / 100
}

// triedLoads returns the loads whose days are small enough to be simulated.
func (s *search) triedLoads() []float64 {
	return slices.DeleteFunc(slices.Clone(loads), func(load float64) bool {
		return load > 1 && load*float64(s.ideal.Deployments) > fleetmodel.MaxDeployments/2
	})
}

// limit returns the least load at which d fails a test, or 0.
func (s *search) limit(d *Description, passes func(*Description, float64) bool) float64 {
	tried := s.triedLoads()
	if passes(d, 1) { // the search must agree with the described load, whatever chance does at others
		tried = tried[slices.Index(tried, 1):]
	} else {
		tried = tried[:slices.Index(tried, 1)+1]
	}
	if passes(d, tried[len(tried)-1]) {
		return 0
	}
	return tried[sort.Search(len(tried)-1, func(i int) bool { return !passes(d, tried[i]) })]
}

// SlotsNeeded returns the build slots that a completed description needs with its links and caches, or 0 if no number meets the target.
func SlotsNeeded(ctx context.Context, d Description) (int, error) {
	s := newSearch(ctx, d)
	if d.Slots = unlimited; !s.holds(&d, 1) {
		return 0, ctx.Err()
	}
	return int(s.need(d, resources[len(resources)-1])), ctx.Err()
}

// OneDay plays a single day of a completed description that gives its slots and caches.
func OneDay(ctx context.Context, d *Description) Day {
	day, _ := play(ctx, d, d.Submissions(1), math.MaxInt).day(1, d.Deployments)
	return day
}

// Ask answers for a completed description, and fills in the slots and caches that it leaves open.
func Ask(ctx context.Context, d *Description, tell trial.Progress) (*Answer, error) {
	s := newSearch(ctx, *d)
	x := s.at(1)
	a := &Answer{Needs: map[string]Need{}, MostLoad: slices.Max(s.triedLoads()), reachable: x.bestLate <= x.mostLate}
	a.BestInTime = 1 - float64(x.bestLate)/float64(len(x.submissions))
	a.CacheDisk, a.MachineDisk = disks(d, x.submissions)
	cachesForDisk := max(math.Ceil(a.CacheDisk/float64(d.CacheDisk)), float64(d.copies()))
	if a.reachable || a.BestInTime >= leastBestInTime {
		a.size(s, d, cachesForDisk, tell)
		a.grow(s, d, tell)
	} else {
		d.Slots, d.Caches = cmp.Or(d.Slots, unlimited), cmp.Or(d.Caches, cachesForDisk)
		a.GivesOut = &Limit{What: "deadline", Load: 1}
	}
	a.CachesFit = d.Caches*float64(d.CacheDisk) >= a.CacheDisk/(1+d.Headroom)
	if !a.CachesFit && (a.GivesOut == nil || a.GivesOut.Load > 1) {
		a.GivesOut = &Limit{What: "cache-disk", Load: 1}
	}
	r := play(ctx, d, x.submissions, math.MaxInt)
	a.Day, a.seconds = r.day(1, d.Deployments)
	a.Phases, a.Holds = r.phases(), r.late <= x.mostLate && a.CachesFit
	a.Alone.Change, a.Alone.Whole = alone(ctx, *d, false), alone(ctx, *d, true)
	return a, ctx.Err()
}

// size finds the needs, and puts them into d where it leaves the amount open.
func (a *Answer) size(s *search, d *Description, cachesForDisk float64, tell trial.Progress) {
	enough := s.ideal
	for i, r := range resources {
		tell.Tell("finding what is needed", float64(i), float64(len(resources)), "resources")
		needed := s.need(enough, r)
		if r.flag == "caches" {
			needed = max(needed, cachesForDisk)
		}
		assumed := cmp.Or(*r.field(d), needed)
		*r.field(d), *r.field(&enough) = assumed, max(assumed, needed)
		a.Needs[r.flag] = Need{Assumed: assumed, Needed: needed}
	}
}

// grow raises the load until each resource gives out.
func (a *Answer) grow(s *search, d *Description, tell trial.Progress) {
	for i, r := range resources {
		tell.Tell("raising the load", float64(i), float64(len(resources)), "resources")
		need, only := a.Needs[r.flag], s.ideal
		*r.field(&only) = need.Assumed
		need.GivesOutAt = s.limit(&only, s.suffices)
		a.Needs[r.flag] = need
	}
	if load := s.limit(d, s.holds); load > 0 {
		a.GivesOut = &Limit{What: s.scarcest(d, load), Load: load}
	}
	for _, load := range []float64{.5, 1, 1.2, 1.5, 2, 3, 5} {
		if slices.Contains(s.triedLoads(), load) {
			tell.Tell("playing days at other loads", load, 5, "times")
			day, _ := play(s.ctx, d, s.at(load).submissions, math.MaxInt).day(load, s.at(load).perDay)
			a.Growth = append(a.Growth, day)
		}
	}
}

// scarcest returns the flag of the resource that by itself adds the most time to the deployments at a load, or
// "deadline" if most of the late ones would be late anyway.
func (s *search) scarcest(d *Description, load float64) (flag string) {
	var worst [2]float64
	for _, r := range resources {
		only := s.ideal
		*r.field(&only) = *r.field(d)
		run := play(s.ctx, &only, s.at(load).submissions, math.MaxInt)
		_, seconds := run.day(load, 0)
		if harm := [2]float64{float64(run.late), seconds[len(seconds)*99/100]}; slices.Compare(harm[:], worst[:]) > 0 {
			flag, worst = r.flag, harm
		}
	}
	if x := s.at(load); x.bestLate > x.mostLate && worst[0] < float64(2*x.bestLate) {
		return "deadline"
	}
	return flag
}

// disks returns the bytes that a region's caches and the fullest machine need, with the headroom.
func disks(d *Description, submissions []fleetmodel.Submission) (caches, machine float64) {
	var whole, changed float64
	for _, s := range submissions {
		whole, changed = whole+float64(s.Bytes)/float64(len(submissions)), changed+float64(s.NewBytes)/float64(len(submissions))
	}
	// Caches hold each chunk once, and a deployment in progress beside the kept releases. A machine's releases are full copies.
	perApp, apps := whole+changed*float64(max(cachedReleases, d.Keep)), (d.Apps+d.Groups()-1)/d.Groups()
	return math.Ceil(perApp * float64(d.Apps*d.copies()) * (1 + d.Headroom)), math.Ceil((whole*float64(d.Keep) + changed) * float64(apps) * (1 + d.Headroom))
}

// alone returns the seconds of one median deployment to every machine, or those of a year if it takes longer.
func alone(ctx context.Context, d Description, whole bool) float64 {
	d.AppMachines, d.Deadline = d.Machines, 365*24*time.Hour
	return cmp.Or(play(ctx, &d, []fleetmodel.Submission{d.Submission(d.Build, d.Artifact, whole)}, 0).all[0].took, d.Deadline).Seconds()
}

// day also returns the times of all deployments, in rising order.
func (r *run) day(load float64, perDay int) (Day, []float64) {
	seconds := make([]float64, len(r.all))
	for i := range r.all {
		seconds[i] = cmp.Or(r.all[i].took, r.Deadline).Seconds()
	}
	n := float64(len(r.all))
	return Day{Load: load, Deployments: perDay, InTime: 1 - float64(r.late)/n, Replaced: float64(r.replaced) / n, Total: timesOf(seconds)}, seconds
}

func (r *run) phases() map[string]Times {
	seconds := map[string][]float64{}
	for i := range r.all {
		if d := &r.all[i]; d.took > 0 && d.phase == ended {
			for j, took := range []time.Duration{d.started - d.At, d.built - d.started, d.delivered - d.built, r.rollout()} {
				seconds[phaseNames[j]] = append(seconds[phaseNames[j]], took.Seconds())
			}
		}
	}
	out := map[string]Times{}
	for name, all := range seconds {
		out[name] = timesOf(all)
	}
	return out
}

var phaseNames = []string{"queued", "build", "transfer", "rollout"}

// timesOf sorts its argument.
func timesOf(seconds []float64) Times {
	slices.Sort(seconds)
	at := func(percent int) float64 { return math.Round(seconds[len(seconds)*percent/100]*10) / 10 }
	return Times{P50: at(50), P95: at(95)}
}
