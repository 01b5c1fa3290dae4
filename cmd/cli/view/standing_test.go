package view

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestEveryScreenLeadsWithTheAppsError(t *testing.T) {
	const appError, decision = "ReferenceError: user is not defined", "more than the 0% allowed"
	sample := starling.FailureSample{Region: "r1", Node: "m1", Reason: "it answered 500: \"<html>\"; its last output:\n" + appError + "\n" + appError}
	d := &starling.Deployment{ID: "d-1", App: "shop", Phase: starling.PhaseFailed, Reason: decision + ": r1/m1: " + sample.Reason}
	d.Machines = starling.Counts{Target: 2, Failed: 2, Samples: []starling.FailureSample{sample, {Region: "r1", Node: "m2", Reason: sample.Reason}}}
	s, brief := Style{Terminal: true}, d.Standing().Brief()
	story, deploy := NewStory(d, s), ""
	story.ResultFollows = true
	for _, l := range story.Record(d) {
		deploy += s.Line(l) + "\n"
	}
	for screen, text := range map[string]string{
		"deploy":  deploy + s.Result(d, time.Time{}),
		"why":     s.Why(&starling.Why{Phase: d.Phase, Reason: d.Reason, Machines: d.Machines, Standing: d.Standing()}),
		"history": s.HistoryTable([]starling.HistoryEntry{{Phase: d.Phase, Reason: d.Reason, Standing: brief}}),
		"status":  s.AppStatus(&starling.AppStatus{Failed: &starling.DeploymentBrief{Phase: d.Phase, Standing: brief}}, nil),
	} {
		before, _, _ := strings.Cut(text, appError)
		if strings.Count(text, appError) != 1 || strings.Contains(before, decision) || strings.Contains(text, "<html>") {
			t.Errorf("%s:\n%s", screen, text)
		}
	}
	other := starling.FailureSample{Region: "r1", Node: "m3", Reason: strings.Replace(sample.Reason, "500", "503", 1)}
	d.Machines.Samples = append(d.Machines.Samples, other)
	if text := s.Result(d, time.Time{}); !strings.Contains(text, "  failed in a similar way: r1/m2\n  failed: r1/m3: it answered 503") {
		t.Errorf("other machines:\n%s", text)
	}
	build := *d
	build.BuildOnly = &starling.BuildOnly{}
	if text := s.Result(&build, time.Time{}); !strings.Contains(text, appError) {
		t.Errorf("a build that fails in staging:\n%s", text)
	}
	if piped := (Style{}).Result(d, time.Time{}); !strings.Contains(piped, "  reason: "+d.Reason+"\n") {
		t.Errorf("piped:\n%s", piped)
	}
}

func TestAWaitingWaveHasNoGrowingEstimate(t *testing.T) {
	for phase, want := range map[starling.Phase]bool{starling.PhaseStaging: true, starling.PhaseRollingOut: false} {
		if got := toGo(&starling.DeploymentProgress{Phase: phase, LeftMS: 4000}, time.Now(), true); (got != "") != want {
			t.Errorf("%s: %q", phase, got)
		}
	}
}
