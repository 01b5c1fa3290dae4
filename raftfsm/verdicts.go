package raftfsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// The commands about metrics.
const (
	TypeJudge         Type = "deployment.judge"
	TypeIgnoreMetrics Type = "deployment.ignore_metrics"
)

// Bounds of a deployment's verdicts.
const (
	maxVerdicts     = 8 * starling.MaxMetrics // the oldest are dropped
	maxVerdictBytes = 512                     // of a reason
)

// Judge records a metric verdict for the current step. Verdict.Looks must be one more than the recorded count, so that
// a late or duplicate result changes nothing. Result: Deployment.
type Judge struct {
	ID      string                 `json:"id"`
	Verdict starling.MetricVerdict `json:"verdict"`
}

// IgnoreMetrics lets a deployment go on without its metrics. Result: Deployment.
type IgnoreMetrics struct {
	ID     string `json:"id"`
	Reason string `json:"reason"`
}

func (t *tx) judge(p *Judge) (Result, error) {
	r, _, err := t.rolling(p.ID)
	if err != nil {
		return Result{}, err
	}
	d, v := *r.rec, p.Verdict
	was, begun := d.Verdict(v.Metric)
	open := slices.Contains(d.OpenMetrics(), v.Metric) && !was.State.Final()
	// Traffic can still fail a wave that it has passed, while something else holds the deployment.
	lateHarm := d.Spec.Deploy.Strategy.Traffic != nil && d.IgnoreMetrics == nil && v.Metric == starling.TrafficMetric && was.State.Clears() && v.State == starling.VerdictFailed
	if v.Wave != d.Wave || !open && !lateHarm || begun && v.Looks != was.Looks+1 {
		return Result{}, fmt.Errorf("%w: deployment %s is not waiting for this check of metric %.80q", starling.ErrConflict, d.ID, v.Metric)
	}
	t.setVerdict(&d, v)
	t.putDeployment(r, &d)
	return Result{Deployment: &d}, nil
}

// setVerdict replaces a verdict of the step under way. The caller puts d.
func (t *tx) setVerdict(d *starling.Deployment, v starling.MetricVerdict) {
	v.At, v.Reason = t.now, clip(v.Reason, maxVerdictBytes)
	was, begun := d.Verdict(v.Metric)
	if begun {
		d.Verdicts = slices.Clone(d.Verdicts)
		d.Verdicts[slices.Index(d.Verdicts, was)] = v
	} else {
		d.Verdicts = append(slices.Clone(d.Verdicts[max(0, len(d.Verdicts)+1-maxVerdicts):]), v)
	}
	if v.State != was.State {
		t.emitFor(starling.EventDeploymentMetric, d, d.VerdictText(v))
	}
}

// overrule marks the current step's open metrics as skipped by a user. The caller stores d.
func (t *tx) overrule(d *starling.Deployment, how string) {
	for _, name := range d.OpenMetrics() {
		v, begun := d.Verdict(name)
		reason := how + " by " + t.actor
		if begun && v.State != starling.VerdictMeasuring {
			reason += fmt.Sprintf("; it was %s: %s", v.State, v.Reason)
		}
		v.State, v.Reason = starling.VerdictSkipped, reason
		t.setVerdict(d, v)
	}
}

// checkMetricsPassed refuses to end a step whose metrics have not passed.
func checkMetricsPassed(d *starling.Deployment) error {
	if open := d.OpenMetrics(); len(open) > 0 {
		return fmt.Errorf("%w: deployment %s: %s has not passed metric %s", starling.ErrConflict, d.ID, d.StepText(), strings.Join(open, ", "))
	}
	return nil
}

func (t *tx) ignoreMetrics(p *IgnoreMetrics) (Result, error) {
	r, err := t.running(p.ID)
	if err != nil {
		return Result{}, err
	}
	if r.rec.IgnoreMetrics != nil {
		return Result{Deployment: r.rec}, nil
	}
	d := *r.rec
	if d.Phase == starling.PhaseRollingOut {
		t.overrule(&d, "ignored")
	}
	d.IgnoreMetrics = &starling.Waiver{By: t.actor, At: t.now, Reason: clip(p.Reason, starling.MaxReasonBytes)}
	t.putDeployment(r, &d)
	t.emitFor(starling.EventDeploymentUnjudged, &d, "by "+t.actor+": "+d.IgnoreMetrics.Reason)
	return Result{Deployment: &d}, nil
}

// waiveAtSubmission ignores the metrics of a deployment that has just been queued, if there is a reason.
func (t *tx) waiveAtSubmission(d *starling.Deployment, reason string) (*starling.Deployment, error) {
	if reason == "" {
		return d, nil
	}
	if s := &d.Spec.Deploy.Strategy; len(s.Metrics) == 0 && s.Traffic == nil {
		return nil, fmt.Errorf("%w: app %s has no canary or traffic analysis to ignore", starling.ErrConflict, d.App)
	}
	res, err := t.ignoreMetrics(&IgnoreMetrics{ID: d.ID, Reason: reason})
	return res.Deployment, err
}
