package canary

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/canary/promquery"
	"github.com/starlingdeploy/starling/server/control"
)

// tryMetricsWithin is how long apply and plan wait for Prometheus.
const tryMetricsWithin = 2 * time.Second

// tryMetrics queries the named metrics over all of an app's machines.
func (s *Service) tryMetrics(ctx context.Context, app *starling.App, names []string) []*control.Reading {
	ctx, cancel := context.WithTimeout(ctx, tryMetricsWithin)
	defer cancel()
	out := make([]*control.Reading, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		m := app.Deploy.Strategy.Metrics[name]
		wg.Go(func() {
			out[i] = s.readMetric(ctx, &control.Question{Metric: m, New: m.PromQL(control.AppMatcher(app.Name))})
		})
	}
	wg.Wait()
	return out
}

// CheckMetrics rejects metrics with an invalid spec, source or query. An unreachable Prometheus is not an error.
func (s *Service) CheckMetrics(ctx context.Context, app starling.App) error {
	names := app.Deploy.Strategy.MetricNames()
	if len(names) == 0 {
		return nil
	}
	app.SetDefaults()
	if err := app.ValidateStored(); err != nil {
		return err
	}
	for i, r := range s.tryMetrics(ctx, &app, names) {
		field := "deploy.strategy.metric." + names[i]
		if _, err := s.source(app.Deploy.Strategy.Metrics[names[i]].Source); err != nil {
			return starling.WithHint(field+".source", "use a configured source, or ask an operator to add this one to every server", "%v", err)
		}
		if errors.Is(r.Err, promquery.ErrQuery) {
			return starling.WithHint(field+".query", "try it in Prometheus, with "+control.AppMatcher(app.Name)+" for $machines", "%v", r.Err)
		}
	}
	return nil
}

// PlanMetrics adds a deployment's canary metrics to its plan, and warns about those that currently fail or have no data.
func (s *Service) PlanMetrics(ctx context.Context, v raftfsm.View, d *starling.Deployment, p *starling.Plan) {
	if d.Phase.Terminal() || d.IgnoreMetrics != nil {
		return
	}
	planTraffic(d, p)
	app, known := v.App(d.App)
	var applied []string // only applied queries run: permission to plan must not allow arbitrary ones
	for _, name := range d.Spec.Deploy.Strategy.MetricNames() {
		m := d.Spec.Deploy.Strategy.Metrics[name]
		p.WaitsFor = append(p.WaitsFor, starling.PlanWait{
			Kind: starling.WaitMetric, Text: fmt.Sprintf("metric %s, %s in each wave: %s", name, control.Brief(m.Takes()), m.BoundsText()),
		})
		if _, err := s.source(m.Source); err != nil {
			p.Warnings = append(p.Warnings, fmt.Sprintf("metric %s: %v", name, err))
		} else if known && app.Deploy.Strategy.Metrics[name].Query == m.Query {
			applied = append(applied, name)
		}
	}
	_, runs := control.Running(v, d.App)
	for i, r := range s.tryMetrics(ctx, app, applied) {
		switch {
		case r.Err != nil:
			p.Warnings = append(p.Warnings, fmt.Sprintf("metric %s: Prometheus: %v", applied[i], r.Err))
		case runs && !slices.ContainsFunc(r.New, func(s starling.Sample) bool { return !math.IsNaN(s.Value) }):
			p.Warnings = append(p.Warnings, fmt.Sprintf("metric %s has no data for the running release: check that there is traffic and that series with %s exist", applied[i], control.AppMatcher(d.App)))
		}
	}
}

// IgnoreMetrics commits a person's override, if an action has one.
func (s *Service) IgnoreMetrics(ctx context.Context, actor, id string, a starling.Action, reason string) error {
	if err := starling.CheckIgnoreMetrics(reason); err != nil {
		return err
	}
	switch d, ok := s.replica.View().Deployment(id); {
	case reason == "":
		return nil
	case a != starling.ActionResume: // other actions require a weaker permission
		return starling.Invalidf("ignore_metrics", "is only valid with resume")
	case !ok || len(d.Spec.Deploy.Strategy.Metrics) == 0 && d.Spec.Deploy.Strategy.Traffic == nil:
		return fmt.Errorf("%w: deployment %.80q has no canary analysis metrics", starling.ErrConflict, id)
	}
	_, err := s.replica.Propose(ctx, actor, raftfsm.TypeIgnoreMetrics, raftfsm.IgnoreMetrics{ID: id, Reason: reason})
	return err
}
