package serving

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/bench/load/outage"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	goodPerReverted = 1000
	maxListed       = 30 // entries of each list
)

type result struct {
	Truth            string `json:"truth"`
	Seed             uint64 `json:"seed"`
	Deployments      int    `json:"deployments"`
	Good             int    `json:"good"`
	GoodShipped      int    `json:"good_shipped"`
	GoodReverted     int    `json:"good_reverted"`
	Bad              int    `json:"bad"`
	BadSucceeded     int    `json:"bad_succeeded"`
	Rollbacks        int    `json:"rollbacks"`
	RollbacksRefused int    `json:"rollbacks_refused"`
	Restarts         int    `json:"restarts"`
	CommandsFailed   int    `json:"rollbacks_and_restarts_failed"`
	Unended          int    `json:"unended"`
	outage.Counts

	DeregisterDelayS float64                `json:"deregister_delay_s"` // 0 if the binary lacks the setting
	WallS            float64                `json:"wall_s"`
	Outcomes         map[starling.Phase]int `json:"outcomes"`
	Faults           map[change]int         `json:"faults"`
	Problems         []problem              `json:"problems,omitempty"`
	Failures         []outage.Incident      `json:"failures_without_cause,omitempty"`
	Excesses         []outage.Incident      `json:"stops_beyond_cap,omitempty"`
}

type problem struct {
	ID         string         `json:"id"`
	App        string         `json:"app"`
	Kind       kind           `json:"kind"`
	Phase      starling.Phase `json:"phase"`
	CreatedAt  time.Time      `json:"created_at"`
	RevertedBy string         `json:"reverted_by,omitempty"`
	Reason     string         `json:"reason,omitempty"`
}

func (r *result) addDeployment(s *submission) {
	r.Deployments++
	r.Outcomes[s.Phase]++
	total := map[kind]*int{kindGood: &r.Good, kindBad: &r.Bad, kindRollback: &r.Rollbacks, kindRestart: &r.Restarts}[s.kind]
	*total++
	reverted := s.Phase == starling.PhaseFailed || s.RevertedBy != ""
	stayed := s.Phase == starling.PhaseSucceeded && !reverted
	switch {
	case !s.Phase.Terminal():
		r.Unended++
	case s.kind == kindBad && stayed:
		r.BadSucceeded++
	case s.kind == kindGood && reverted:
		r.GoodReverted++
	case s.kind != kindBad && reverted:
		r.CommandsFailed++
	case s.kind == kindGood && stayed:
		r.GoodShipped++
		return
	default:
		return
	}
	if len(r.Problems) < maxListed {
		r.Problems = append(r.Problems, problem{s.ID, s.App, s.kind, s.Phase, s.CreatedAt, s.RevertedBy, cmp.Or(s.Reason, strings.Join(s.WaitsFor, "; "))})
	}
}

func (r *result) addApp(j *outage.Judge) {
	r.Add(j.Counts)
	r.Failures, r.Excesses = earliest(r.Failures, j.Failures), earliest(r.Excesses, j.Excesses)
}

func earliest(a, b []outage.Incident) []outage.Incident {
	all := slices.Concat(a, b)
	slices.SortFunc(all, func(a, b outage.Incident) int { return a.At.Compare(b.At) })
	return all[:min(len(all), maxListed)]
}

func (r *result) outcome(c Config) *trial.Outcome {
	out := &trial.Outcome{Result: r}
	allow := func(most, count int, what string) {
		if count > most {
			out.Broken = errors.Join(out.Broken, fmt.Errorf("%s: %d", what, count))
		}
	}
	allow(r.Good/goodPerReverted, r.GoodReverted, "good releases that were reverted")
	allow(0, r.WithoutCause, "requests that failed without a cause")
	allow(0, r.BrokenWithoutCause, "pages that broke without a cause")
	allow(0, r.Exceeded, "stops beyond max_unavailable")
	allow(0, r.BadSucceeded, "bad releases that were not reverted")
	allow(0, r.CommandsFailed, "rollbacks and restarts that failed")
	allow(0, r.Unended, "deployments that did not end")
	require := func(least, count int, what, flag string) {
		if count < least {
			out.Broken = errors.Join(out.Broken, fmt.Errorf("%s: %d, fewer than --%s %d", what, count, flag, least))
		}
	}
	require(c.MinRequests, r.Requests, "requests that visitors sent", "min-requests")
	require(c.MinShipped, r.GoodShipped, "good releases that shipped", "min-shipped")
	out.Notes = []string{fmt.Sprintf("%d of %d good releases reverted, %d of %d requests failed without a cause, %d of %d pages broke without a cause, %d stops beyond max_unavailable",
		r.GoodReverted, r.Good, r.WithoutCause, r.Requests, r.BrokenWithoutCause, r.PageLoads, r.Exceeded)}
	if r.Deployments < c.Deployments {
		out.Missed = append(out.Missed, trial.Miss(fmt.Sprintf("%d deployments were not submitted within --duration", c.Deployments-r.Deployments)))
	}
	return out
}
