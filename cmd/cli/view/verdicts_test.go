package view

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestResultWarnsOfWavesThatTrafficDidNotTest(t *testing.T) {
	const (
		verdicts = "  metric traffic, wave 1 of 2, skipped: few\n  metric traffic, wave 2 of 2, passed: fine\n  metric cpu, wave 1 of 2, skipped: gone\n"
		warning  = "  warning: 1 of 2 waves continued without passing traffic analysis, for the reasons above\n"
		advice   = "  a wave needs about 400 requests to pass, and more if some fail or are slow; raise traffic.patience to collect more\n"
	)
	for _, c := range []struct {
		change       func(*starling.Deployment)
		want, advice string
	}{
		{func(*starling.Deployment) {}, verdicts + warning, advice},
		{func(d *starling.Deployment) { d.Verdicts[0].Cause = starling.CauseUnreported }, verdicts + warning, ""},
		{func(d *starling.Deployment) { d.Phase = starling.PhaseFailed }, verdicts, ""},
		{func(d *starling.Deployment) { d.Spec.Deploy.Strategy.Traffic = nil }, verdicts, ""},
		{func(d *starling.Deployment) { d.IgnoreMetrics = &starling.Waiver{By: "ann", Reason: "a\nb"} }, verdicts + "  metrics are ignored by ann: a; b\n", ""},
		{func(d *starling.Deployment) { d.Verdicts = d.Verdicts[1:2] }, "  metric traffic, wave 2 of 2, passed: fine\n", ""},
		{func(d *starling.Deployment) { // the deployment's reason states the verdict that ended it
			d.Verdicts, d.Cause = []starling.MetricVerdict{{Metric: "cpu", State: starling.VerdictFailed}}, starling.CauseMetric
		}, "", ""},
	} {
		d := &starling.Deployment{Phase: starling.PhaseSucceeded, Machines: starling.Counts{Target: 1}, Verdicts: []starling.MetricVerdict{
			{Metric: "traffic", State: starling.VerdictSkipped, Reason: "few", Cause: starling.CauseLittleTraffic},
			{Metric: "traffic", Wave: 1, State: starling.VerdictPassed, Reason: "fine"},
			{Metric: "cpu", State: starling.VerdictSkipped, Reason: "gone"},
		}}
		d.Spec.Deploy.Strategy = starling.Strategy{Waves: []string{"1", "100%"}, Traffic: &starling.TrafficAnalysis{}}
		c.change(d)
		wantText(t, strings.SplitN(piped.Result(d, noon), "\n", 3)[2], c.want)
		wantText(t, strings.SplitN(terminal.Result(d, noon), "\n", 3)[2], c.want+c.advice)
	}
}

func TestSuspectReleaseIsNotCalledHealthy(t *testing.T) {
	d := &starling.Deployment{App: "shop", Phase: starling.PhaseSucceeded, Verdicts: []starling.MetricVerdict{
		{Metric: "traffic", State: starling.VerdictSkipped, Cause: starling.CauseSuspect},
		{Metric: "cpu", State: starling.VerdictPassed},
		{Metric: "traffic", Wave: 1, State: starling.VerdictSkipped},
	}}
	for later, warns := range map[starling.VerdictState]bool{starling.VerdictSkipped: true, starling.VerdictPassed: false, starling.VerdictFailed: false} {
		if d.Verdicts[2].State = later; strings.Contains(piped.Result(d, noon), "the release is suspect") != warns {
			t.Errorf("the last wave has %s: %s", later, piped.Result(d, noon))
		}
	}
	suspect := &starling.DeploymentBrief{ID: "d1", Suspicion: "2 of 9 requests failed"}
	for _, app := range []*starling.AppStatus{{Release: suspect}, {Release: &starling.DeploymentBrief{ID: "d1"}, Next: suspect}} {
		app.Name, app.Condition = "shop", starling.ConditionHealthy
		if text := piped.AppStatus(app, nil); !strings.HasPrefix(text, "shop: healthy;") || !strings.Contains(text, "suspect: 2 of 9") {
			t.Errorf("scripts parse the first line, and need the suspicion too:\n%s", text)
		}
		text := Style{Terminal: true}.AppStatus(app, nil)
		if !strings.HasPrefix(text, "shop: suspect;") || !strings.Contains(text, "suspect: 2 of 9") || HealthySentence(&starling.Why{Deployment: "d1"}, app) != "" {
			t.Error(text)
		}
	}
}

func TestTrafficOfEachRelease(t *testing.T) {
	const closed = "  warning: a route that worked before this release now refuses all its visitors (1 or more in the last minute)"
	wantText(t, TrafficLines(nil)+TrafficLines(&starling.AppTraffic{}), "")
	wantLines(t, TrafficLines(&starling.AppTraffic{NoData: 2, Unheard: []string{"us"}, Releases: []starling.TrafficSummary{
		{Deployment: "d-3", Machines: 2, Requests: 200, Errors: 3, Canceled: 1, MedianMS: 0.5, P99MS: 20, ClosedRoute: 1},
		{Deployment: "d-2", Machines: 1},
		{Deployment: "d-1", Replaced: true, Requests: 5},
	}}), "  traffic of d-3 on 2 machines, last minute: 200 requests, 3 failed (1.50 %), 1 canceled by clients, median 0.5 ms, p99 20.0 ms", closed,
		"  traffic of d-2 on 1 machine, last minute: no requests", "  traffic of d-1 before the switch: 5 requests, 0 failed (0.00 %)",
		"  traffic: no data from 2 machines", "  traffic: no data from unreachable regions: us")
}

func TestOnlyAHealthyAppIsCalledSuspect(t *testing.T) {
	for condition, want := range map[starling.Condition]string{starling.ConditionHealthy: "suspect", starling.ConditionUpdating: "updating"} {
		app := &starling.AppStatus{Condition: condition, Release: &starling.DeploymentBrief{Suspicion: "more errors"}}
		wantText(t, Style{Terminal: true}.condition(app), want)
		wantText(t, piped.condition(app), string(condition))
	}
}
