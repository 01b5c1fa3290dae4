// Package trafficsim measures the decisions of traffic analysis on simulated requests whose true rates it knows.
// Meters, merging and verdicts are those of internal/rollout/traffic. internal/rollout/traffic/README.md lists the assumptions.
//
// Churn measures the decisions on crashes in a fleet whose machines come and go.
package trafficsim

import (
	"context"
	"runtime"
	"slices"

	"golang.org/x/sync/errgroup"
)

// Case is how the new release differs from the previous one.
type Case string

// The cases.
const (
	Identical    Case = "identical"
	SharedOutage Case = "shared_outage" // identical, and a dependency of both fails during the first wave
	AllFail      Case = "all_fail"
	MoreErrors   Case = "more_errors" // from 0.1% to 2%
	Slower       Case = "slower"      // latency doubles
)

const maxListedMisses = 10

// Cases lists all cases.
func Cases() []Case { return []Case{Identical, SharedOutage, AllFail, MoreErrors, Slower} }

func (c Case) judgedInFirstWave() bool { return c == MoreErrors || c == Slower }

// Target returns the share of rollouts that must end correctly.
func (c Case) Target() float64 {
	switch {
	case c == AllFail:
		return 1
	case c.judgedInFirstWave():
		return 0.95
	}
	return 0.99
}

func (c Case) correct(o Outcome) bool {
	if c == AllFail {
		return o.Reverted && (o.Requests <= 50 || o.Seconds <= 3)
	}
	return o.Reverted == c.judgedInFirstWave()
}

// Result summarizes the rollouts of one case.
type Result struct {
	Rollouts       int       `json:"rollouts"`
	Correct        float64   `json:"correct"`  // share that ended as they should, in time
	Reverted       float64   `json:"reverted"` // share
	MedianSeconds  float64   `json:"median_s"`
	MedianRequests int       `json:"median_requests"`
	Misses         []Outcome `json:"misses"` // the first ones
}

// Run plays n rollouts of a case, with consecutive seeds. n must be positive.
func Run(ctx context.Context, c Case, n int, firstSeed uint64) (Result, error) {
	outcomes := make([]Outcome, n)
	var g errgroup.Group
	g.SetLimit(runtime.GOMAXPROCS(0))
	for i := range outcomes {
		g.Go(func() error {
			if ctx.Err() == nil {
				outcomes[i] = play(c, firstSeed+uint64(i))
			}
			return ctx.Err()
		})
	}
	if err := g.Wait(); err != nil {
		return Result{}, err
	}
	res := Result{Rollouts: n}
	seconds, requests := make([]float64, n), make([]int, n)
	for i, o := range outcomes {
		if seconds[i], requests[i] = o.Seconds, o.Requests; o.Reverted {
			res.Reverted++
		}
		if c.correct(o) {
			res.Correct++
		} else if len(res.Misses) < maxListedMisses {
			res.Misses = append(res.Misses, o)
		}
	}
	slices.Sort(seconds)
	slices.Sort(requests)
	res.Correct, res.Reverted, res.MedianSeconds, res.MedianRequests = res.Correct/float64(n), res.Reverted/float64(n), seconds[n/2], requests[n/2]
	return res, nil
}
