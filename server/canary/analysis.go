package canary

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/canary/promquery"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// maxQueriesPerSource bounds concurrent evaluations per Prometheus source, so a hung source does not delay apps that
// use another.
const maxQueriesPerSource = 16

// SetPrometheus replaces the sources that metrics may name, and keeps the map.
func (s *Service) SetPrometheus(sources map[string]*promquery.Source) { s.sources.Store(&sources) }

func (s *Service) source(name string) (*promquery.Source, error) {
	var all map[string]*promquery.Source
	if p := s.sources.Load(); p != nil {
		all = *p
	}
	if all[name] == nil {
		return nil, fmt.Errorf("the agent file of server %s has no prometheus block %q; available: %s", s.replica.Name, name, control.Named(slices.Sorted(maps.Keys(all)), "none"))
	}
	return all[name], nil
}

// Lead runs one goroutine for each metric evaluation.
func (s *Service) Lead(ctx context.Context, t *replica.Term) error {
	type look struct{ deployment, metric, source string }
	var wg sync.WaitGroup
	defer wg.Wait()
	open, load, done := map[look]bool{}, map[string]int{}, make(chan look)
	for {
		select {
		case due := <-t.Questions:
			slices.SortStableFunc(due, func(a, b control.Question) int { return a.Last.At.Compare(b.Last.At) }) // so that none starves
			for _, q := range due {
				l := look{q.Deployment, q.Last.Metric, q.Metric.Source}
				if open[l] || load[l.source] >= maxQueriesPerSource {
					continue
				}
				open[l] = true
				load[l.source]++
				wg.Go(func() {
					s.evaluate(ctx, t, &q)
					select {
					case done <- l:
					case <-ctx.Done():
					}
				})
			}
		case l := <-done:
			delete(open, l)
			load[l.source]--
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// evaluate queries Prometheus and commits the verdict.
func (s *Service) evaluate(ctx context.Context, t *replica.Term, q *control.Question) {
	reading := s.readMetric(ctx, q)
	if ctx.Err() != nil {
		return // the end of a term must not count as a Prometheus timeout
	}
	_, err := s.replica.Propose(ctx, t.Actor(), raftfsm.TypeJudge, raftfsm.Judge{ID: q.Deployment, Verdict: q.Judge(reading, t.Now())})
	if err == nil {
		return
	}
	if !errors.Is(err, starling.ErrConflict) && ctx.Err() == nil { // a conflict: the deployment has moved on meanwhile
		s.replica.Logger.Warn("cannot commit a verdict; retrying", "deployment", q.Deployment, "metric", q.Last.Metric, "err", err)
	}
	_ = retry.Sleep(ctx, control.RefusedRetryAfter) // cancelled when the term ends
}

func (s *Service) readMetric(ctx context.Context, q *control.Question) *control.Reading {
	source, err := s.source(q.Metric.Source)
	if err != nil {
		return &control.Reading{Err: err}
	}
	ctx, cancel := context.WithTimeout(ctx, control.AnswerWithin)
	defer cancel()
	var r control.Reading
	r.New, r.Err = source.Query(ctx, q.New, time.Time{})
	for _, at := range q.OldAt {
		if r.Err != nil || r.Compared() {
			break
		}
		old, err := source.Query(ctx, q.Old, at)
		r.Old, r.Err = append(r.Old, old), err
	}
	return &r
}
