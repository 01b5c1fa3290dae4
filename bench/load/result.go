package load

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	commitsPerUnshipped = 1000 // 99.9% must ship
	maxP95Ratio         = 2
	slowestListed       = 10
	faultLookBack       = 30 * time.Second // a node may still be recovering from a fault this recent
)

type result struct {
	Truth string `json:"truth"` // "machines" or "api"
	Seed  uint64 `json:"seed"`
	endState
	P95Ratio float64           `json:"p95_ratio,omitempty"`
	Faults   map[faultKind]int `json:"faults,omitempty"`
	summary
	visits
	Baseline *summary `json:"baseline,omitempty"`
	Exits    []string `json:"agent_exits,omitempty"`
}

// endState describes the machines after all repairs.
type endState struct {
	MachinesWrong int      `json:"machines_wrong_at_end"`
	CatchUpS      float64  `json:"catch_up_s"`
	Wrong         []string `json:"wrong_at_end,omitempty"`
}

// summary describes one sequence of steps. Its percentiles cover the good commits that shipped.
type summary struct {
	Good             int            `json:"good"`
	GoodShipped      int            `json:"good_shipped"`
	Bad              int            `json:"bad"`
	BadSucceeded     int            `json:"bad_succeeded"`
	Rollbacks        int            `json:"rollbacks"`
	RollbacksShipped int            `json:"rollbacks_shipped"`
	Unended          int            `json:"unended"`
	Overdue          int            `json:"overdue,omitempty"`
	NotSubmitted     int            `json:"not_submitted"`
	FalseSuccesses   int            `json:"false_successes"`
	Late             int            `json:"shipped_after_success"`
	Outcomes         map[string]int `json:"outcomes"`
	WallS            float64        `json:"wall_s"`

	Latency  map[string]percentiles `json:"latency_s"`
	Phases   map[string]percentiles `json:"phases_s"`
	Problems []detail               `json:"problems,omitempty"`
	Slowest  []detail               `json:"slowest,omitempty"`
}

type percentiles struct {
	N   int     `json:"n"`
	P50 float64 `json:"p50"`
	P95 float64 `json:"p95"`
	P99 float64 `json:"p99"`
	Max float64 `json:"max"`
}

type detail struct {
	ID         string           `json:"id"`
	App        string           `json:"app"`
	Home       string           `json:"home"`
	Kind       stepKind         `json:"kind"`
	Version    version          `json:"version"`
	Outcome    string           `json:"outcome"`
	Phase      starling.Phase   `json:"phase,omitempty"`
	Reason     string           `json:"reason,omitempty"`
	Error      string           `json:"error,omitempty"`
	Worker     string           `json:"worker,omitempty"`
	CreatedAt  time.Time        `json:"created_at,omitzero"`
	LatencyS   float64          `json:"latency_s"`
	Timings    starling.Timings `json:"timings"`
	Mismatches []string         `json:"mismatches,omitempty"`
	Faults     []string         `json:"faults,omitempty"`
}

func seconds(d time.Duration) float64 { return float64(d.Milliseconds()) / 1000 }

func (r *record) outcome() string {
	switch {
	case r.deployment.ID == "":
		return "not_accepted"
	case r.unended():
		return "unended"
	case r.deployment.SupersededBy != "":
		return "superseded"
	}
	return string(r.deployment.Phase)
}

func (r *record) detail(faults []fault) detail {
	d := &r.deployment
	out := detail{
		ID: d.ID, App: r.app.name, Home: cmp.Or(d.Home, r.app.home), Kind: r.kind, Version: r.version, Outcome: r.outcome(), Phase: d.Phase,
		Reason: cmp.Or(d.Reason, strings.Join(d.WaitsFor, "; ")), Error: r.problem, Worker: d.Worker,
		CreatedAt: d.CreatedAt, LatencyS: seconds(r.latency()), Timings: d.Timings, Mismatches: r.mismatches,
	}
	for _, f := range faults {
		if r.concerns(f) && f.overlaps(r.submitted-faultLookBack, r.final().ended) {
			out.Faults = append(out.Faults, f.relativeTo(r.submitted))
		}
	}
	return out
}

func summarize(records []*record, planned int, faults []fault) summary {
	s := summary{NotSubmitted: planned - len(records), Outcomes: map[string]int{}}
	latency, phases := samples{}, samples{}
	var timed []*record
	for _, r := range records {
		s.WallS = max(s.WallS, seconds(r.ended-records[0].submitted))
		switch asExpected := s.count(r); {
		case !asExpected:
			s.Problems = append(s.Problems, r.detail(faults))
		case r.kind == stepBad, r.kind == stepRollback:
			latency.add(string(r.kind), r.latency())
		case r.mayBeDelayed(faults):
			latency.add(string(absentRegion), r.latency())
		default:
			latency.add("good", r.latency())
			latency.add(string(r.kind), r.latency())
			if r.succeeded() {
				phases.addPhases(r)
				timed = append(timed, r)
			}
		}
	}
	slices.SortStableFunc(timed, func(a, b *record) int { return cmp.Compare(b.latency(), a.latency()) })
	for _, r := range timed[:min(len(timed), slowestListed)] {
		s.Slowest = append(s.Slowest, r.detail(faults))
	}
	s.Latency, s.Phases, s.Unended = latency.percentiles(), phases.percentiles(), s.Outcomes["unended"]
	return s
}

func (s *summary) count(r *record) (asExpected bool) {
	s.Outcomes[r.outcome()]++
	if r.overdue {
		s.Overdue++
	}
	total, shipped := &s.Good, &s.GoodShipped
	if r.kind == stepBad {
		s.Bad++
		if r.succeeded() || len(r.mismatches) > 0 {
			s.BadSucceeded++
			return false
		}
		return r.deployment.Phase == starling.PhaseFailed
	}
	if r.kind == stepRollback {
		total, shipped = &s.Rollbacks, &s.RollbacksShipped
	}
	*total++
	if r.shipped() {
		*shipped++
	}
	if len(r.mismatches) > 0 {
		s.FalseSuccesses++
	} else if r.late {
		s.Late++
	}
	return r.shipped()
}

type samples map[string][]time.Duration

func (s samples) add(name string, d time.Duration) { s[name] = append(s[name], d) }

func (s samples) addPhases(r *record) {
	s.add("submit", r.accepted-r.submitted)
	t := r.deployment.Timings
	for name, ms := range map[string]int64{"queued": t.QueuedMS, "build": t.BuildMS, "replicate": t.ReplicateMS, "stage": t.StageMS, "rollout": t.RolloutMS} {
		s.add(name, time.Duration(ms)*time.Millisecond)
	}
}

// percentiles uses the nearest rank.
func (s samples) percentiles() map[string]percentiles {
	out := map[string]percentiles{}
	for name, values := range s {
		slices.Sort(values)
		at := func(percent int) float64 { return seconds(values[(len(values)*percent+99)/100-1]) }
		out[name] = percentiles{len(values), at(50), at(95), at(99), at(100)}
	}
	return out
}

func (s *summary) wrong() error {
	var errs []error
	failIf := func(wrong bool, format string, args ...any) {
		if wrong {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	failIf((s.Good-s.GoodShipped)*commitsPerUnshipped > s.Good, "only %d of %d good commits shipped", s.GoodShipped, s.Good)
	failIf(s.RollbacksShipped < s.Rollbacks, "only %d of %d rollbacks shipped", s.RollbacksShipped, s.Rollbacks)
	failIf(s.BadSucceeded > 0, "%d bad releases succeeded or were not reverted", s.BadSucceeded)
	failIf(s.FalseSuccesses > 0, "%d deployments succeeded without reaching every working machine", s.FalseSuccesses)
	failIf(s.Unended > 0, "%d deployments did not end", s.Unended)
	return errors.Join(errs...)
}

func (r *result) outcome() *trial.Outcome {
	out := &trial.Outcome{Result: r, Broken: r.wrong()}
	out.Notes = []string{fmt.Sprintf("%d of %d good commits shipped, %d of %d bad releases succeeded, %d unended, %d machines wrong at the end",
		r.GoodShipped, r.Good, r.BadSucceeded, r.Bad, r.Unended, r.MachinesWrong)}
	if r.MachinesWrong > 0 {
		out.Broken = errors.Join(out.Broken, fmt.Errorf("%d machines run a wrong release at the end", r.MachinesWrong))
	}
	if b := r.Baseline; b != nil {
		if err := b.wrong(); err != nil {
			out.Broken = errors.Join(out.Broken, fmt.Errorf("without faults: %w", err))
		}
		if with, without := r.Latency["good"].P95, b.Latency["good"].P95; without > 0 {
			r.P95Ratio = math.Round(100*with/without) / 100
			out.Notes = append(out.Notes, fmt.Sprintf("p95 is %.1f s for %d good commits with faults, and %.1f s in a baseline of %d deployments with the same mix, rate and concurrency",
				with, r.Latency["good"].N, without, b.Good+b.Bad+b.Rollbacks))
		}
		if delayed := r.Latency[string(absentRegion)]; delayed.N > 0 {
			out.Notes = append(out.Notes, fmt.Sprintf("that omits %d that may have waited for an absent region; their p95 is %.1f s", delayed.N, delayed.P95))
		}
	}
	if r.P95Ratio > maxP95Ratio {
		out.Missed = append(out.Missed, trial.Miss(fmt.Sprintf("p95 is %.2f times that without faults; the target is %d", r.P95Ratio, maxP95Ratio)))
	}
	if r.Overdue > 0 {
		out.Missed = append(out.Missed, trial.Miss(fmt.Sprintf("%d deployments of serving apps took longer than --timeout", r.Overdue)))
	}
	if r.NotSubmitted > 0 {
		out.Missed = append(out.Missed, trial.Miss(fmt.Sprintf("%d deployments were not submitted within --duration", r.NotSubmitted)))
	}
	return out
}
