package view

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWordingFollowsCodesAndNotSentences(t *testing.T) {
	const reworded = "another sentence"
	d := &starling.Deployment{Phase: starling.PhaseFailed, Reason: reworded, Cause: starling.CauseCrashed, Machines: starling.Counts{Target: 1}}
	wantParts(t, terminal.Result(d, time.Time{}), "0 failed to start")

	d.Cause, d.Verdicts = starling.CauseMetric, []starling.MetricVerdict{{Metric: "errors", State: starling.VerdictFailed}}
	if got := piped.Result(d, time.Time{}); strings.Contains(got, "errors") {
		t.Errorf("the verdict that ended the deployment is repeated:\n%s", got)
	}

	d = &starling.Deployment{Phase: starling.PhaseSucceeded}
	d.Spec.Deploy.Strategy = starling.Strategy{Waves: []string{"100%"}, Traffic: &starling.TrafficAnalysis{}}
	d.Verdicts = []starling.MetricVerdict{{Metric: starling.TrafficMetric, State: starling.VerdictSkipped, Reason: reworded, Cause: starling.CauseLittleTraffic}}
	wantParts(t, terminal.Result(d, time.Time{}), "traffic.patience")

	y := &starling.Why{Phase: starling.PhaseRollingOut, Machines: starling.Counts{Target: 1, Staged: 1}, Answer: []string{"m1 was slow"}, Brief: []string{reworded}}
	wantOnlyPiped(t, terminal.Why(y), piped.Why(y), "m1 was slow")

	census := &starling.AppCensus{Problems: []string{reworded}, ProblemDetails: []starling.CensusProblem{{Region: "eu", Reason: starling.CensusAbsent, Text: reworded}}}
	overview := &Overview{Apps: starling.AppStatusList{Apps: []starling.AppStatus{{Name: "shop", Census: census}}}}
	wantParts(t, terminal.Overview(overview, time.Time{}), "shop in eu: machines are absent")
}
