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

func TestAFailureFoundByVisitorsLeadsWithTheLoggedError(t *testing.T) {
	const appError = "KeyError: 'cart'"
	s, logged := Style{Terminal: true}, &starling.Output{Region: "r1", Machine: "m1", Text: appError + "\n"}
	for _, d := range []*starling.Deployment{
		{Phase: starling.PhaseFailed, Reason: "metric traffic: too many errors"},
		{Phase: starling.PhaseSucceeded, Rollback: &starling.RollbackSummary{Reason: "too many errors: m1: crashed; its last output: " + appError}},
	} {
		y := &starling.Why{Phase: d.Phase, Reason: d.Reason, Standing: d.Standing(), Output: logged}
		if d.Rollback != nil {
			y.Answer = []string{"This is an automatic rollback: " + d.Rollback.Reason + "."}
		}
		for screen, text := range map[string]string{"result": s.ExplainedResult(d, y, time.Time{}), "why": s.Why(y) + s.FailureText(y)} {
			if screen == "why" && strings.Contains(text, "was rolled back") != (d.Rollback != nil) {
				t.Errorf("whose error it is:\n%s", text)
			}
			if _, after, _ := strings.Cut(text, appError); !strings.Contains(after, "too many errors") || strings.Contains(after, appError) || strings.Contains(text, "same rack") {
				t.Errorf("%s:\n%s", screen, text)
			}
		}
	}
}

func TestARolloutIsNotCalledAnOutage(t *testing.T) {
	app := &starling.AppStatus{Name: "shop", Condition: starling.ConditionUpdating, Regions: []starling.AppRegion{{Machines: 3}}}
	wantText(t, Style{Terminal: true}.AppHeadline(app), "shop: updating; 0/3 machines are healthy on the wanted release\n")
	wantText(t, Style{}.AppHeadline(app), "shop: updating; 0/3 machines are healthy\n")
}

func TestNextStepFollowsAFailureOfTheRelease(t *testing.T) {
	sample := starling.FailureSample{Region: "r1", Node: "m1", Reason: "exited"}
	for _, c := range []struct {
		d    starling.Deployment
		want bool
	}{
		{starling.Deployment{Reason: "too many: r1/m1: exited", Machines: starling.Counts{Samples: []starling.FailureSample{sample}}}, true},
		{starling.Deployment{Cause: starling.CauseMetric}, true},
		{starling.Deployment{Cause: starling.CauseCrashed}, true},
		{starling.Deployment{Cause: starling.CauseAborted}, false},
	} {
		if got := (Style{Terminal: true}).NextStep(&c.d); (got != "") != c.want || piped.NextStep(&c.d) != "" {
			t.Errorf("%q, %q: %q", c.d.Reason, c.d.Cause, got)
		}
	}
}

func TestTheErrorOfAnAutomaticRollbackAppearsOnce(t *testing.T) {
	const appError = "panic: no"
	d := &starling.Deployment{ID: "d-2", Phase: starling.PhaseSucceeded, Rollback: &starling.RollbackSummary{Reason: "m1: crashed; its last output: " + appError}}
	y := &starling.Why{Phase: d.Phase, Standing: d.Standing(), Answer: []string{d.Rollback.Reason}, Output: &starling.Output{Note: "unavailable"}}
	for _, s := range []Style{{Terminal: true}, piped} {
		brief := func(standing starling.DeploymentStanding) *starling.AppStatus {
			return &starling.AppStatus{Release: &starling.DeploymentBrief{RollbackReason: d.Rollback.Reason, Standing: standing}}
		}
		for screen, text := range map[string]string{
			"status": s.AppStatus(brief(d.Standing().Brief()), nil), "status from an older server": s.AppStatus(brief(starling.DeploymentStanding{}), nil),
			"result": s.ExplainedResult(d, y, noon), "why": s.Why(y),
		} {
			lead := strings.Contains(text, "\n    ") && !strings.Contains(text, "last output")
			if strings.Count(text, appError) != 1 || !strings.HasSuffix(text, "\n") || strings.Contains(text, "\n  \n") || lead != (s.Terminal && !strings.Contains(screen, "older")) {
				t.Errorf("%s, terminal %t:\n%s", screen, s.Terminal, text)
			}
			if strings.Contains(text, "was rolled back") != (s.Terminal && screen == "why") {
				t.Errorf("%s, terminal %t, about the rollback:\n%s", screen, s.Terminal, text)
			}
		}
	}
}

func TestAMachinesOwnReportIsPreferredToTheLog(t *testing.T) {
	sample := starling.FailureSample{Region: "r1", Node: "m1", Reason: "out of memory"}
	d := &starling.Deployment{Phase: starling.PhaseFailed, Reason: "too many: r1/m1: " + sample.Reason}
	d.Machines = starling.Counts{Target: 1, Failed: 1, Samples: []starling.FailureSample{sample}}
	y := &starling.Why{Phase: d.Phase, Reason: d.Reason, Machines: d.Machines, Standing: d.Standing(), Output: &starling.Output{Text: "Error: other\n"}}
	s := Style{Terminal: true}
	for _, text := range []string{s.ExplainedResult(d, y, noon), s.Why(y)} {
		if !strings.Contains(text, "\n  r1/m1: out of memory\n  too many\n") || strings.Contains(text, "Error: other") {
			t.Error(text)
		}
	}
	if text := piped.ExplainedResult(d, y, noon); strings.Count(text, sample.Reason) != 1 {
		t.Error(text)
	}
}

func TestOnlyAFailedResultListsFailedMachines(t *testing.T) {
	sample := starling.FailureSample{Region: "r1", Node: "m1", Reason: "no space left"}
	for phase, want := range map[starling.Phase]bool{starling.PhaseFailed: true, starling.PhaseSucceeded: false} {
		d := &starling.Deployment{Phase: phase, Machines: starling.Counts{Target: 200, Failed: 1, Samples: []starling.FailureSample{sample}}}
		if text := (Style{Terminal: true}).Result(d, noon); strings.Contains(text, "failed: r1/m1: no space left") != want {
			t.Errorf("%s:\n%s", phase, text)
		}
	}
}

func TestWhyKeepsOutputThatItsLeadDoesNotShow(t *testing.T) {
	const answer = "m2 is unhealthy; its last output: no database"
	for name, y := range map[string]*starling.Why{
		"an open deployment":   {Phase: starling.PhaseRollingOut},
		"an unhealthy machine": {Phase: starling.PhaseSucceeded, Ailments: make([]starling.Ailment, 1)},
	} {
		y.Standing.Output, y.Answer = "panic: no", []string{answer}
		if text := (Style{Terminal: true}).Why(y); !strings.Contains(text, answer) || strings.Contains(text, "rolled back") {
			t.Errorf("%s:\n%s", name, text)
		}
	}
}
