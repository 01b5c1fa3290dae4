package starling

import (
	"strings"
	"testing"
)

func TestStandingSeparatesTheErrorFromTheDecision(t *testing.T) {
	const (
		decision  = "1 of 2 machines failed in phase rolling_out, more than the 0% allowed"
		excess    = "; 3 machines are broken"
		node      = "ReferenceError: user is not defined\n    at Server.<anonymous> (app:1:42)"
		traceback = "Traceback (most recent call last):\n  File \"app\", line 3, in do_GET\nKeyError: 'user'"
		answered  = "not healthy within 12s: health check: http://127.0.0.1:20604/ answered 500 Internal Server Error"
		page      = `: "<!DOCTYPE html>\n<html lang=\"en\">"`
	)
	for name, c := range map[string]struct{ reason, output, failure, summary string }{
		"an error for each check":   {answered + page + outputLabel + "\napp:1:42)\n" + node + "\n" + node + "\n" + node, node, answered, "ReferenceError: user is not defined"},
		"with times":                {"exited" + outputLabel + "\n10:01:00 GET\n" + traceback + "\n10:02:00 GET\n" + traceback, "10:02:00 GET\n" + traceback, "exited", "KeyError: 'user'"},
		"equal lines after it":      {"exited" + outputLabel + "\npanic: no\nframe\nframe", "panic: no\nframe\nframe", "exited", "panic: no"},
		"only a page":               {answered + page, "", answered + page, "r1/m1: " + answered + page},
		"advice":                    {"refused\nlikely cause: another port", "", "refused\nlikely cause: another port", "r1/m1: refused"},
		"output without an error":   {"killed" + outputLabel + "\nstarting", "starting", "killed", "r1/m1: killed: starting"},
		"a cause before retries":    {"exited" + outputLabel + "\nno config\nError: retry\nError: retry", "no config\nError: retry", "exited", "Error: retry"},
		"a log line for each check": {"exited" + outputLabel + "\n10:01:00 no page\n10:01:01 no page\nearlier output: 10:00:09 no page", "10:01:01 no page", "exited", "10:00:09 no page"},
		"quoted again":              {"exited" + outputLabel + "\npanic: no\nframe\nearlier output: panic: no", "panic: no\nframe", "exited", "panic: no"},
		"a partial repetition":      {"exited" + outputLabel + "\n  line 3, in do_GET\nKeyError: 'user'\n" + strings.Replace(traceback, "File \"app\", ", "", 1), strings.Replace(traceback, "File \"app\", ", "", 1), "exited", "KeyError: 'user'"},
		"an earlier error":          {"exited" + outputLabel + "\nbye\nearlier output: no database", "bye\nearlier output: no database", "exited", "no database"},
		"repeated after a cause":    {"exited" + outputLabel + "\nno config\nError: a\nretry\nError: a", "no config\nError: a\nretry\nError: a", "exited", "Error: a"},
		"other addresses":           {"exited" + outputLabel + "\nError: 10.0.0.1\nError: 10.0.0.2", "Error: 10.0.0.1\nError: 10.0.0.2", "exited", "Error: 10.0.0.2"},
	} {
		d := &Deployment{Phase: PhaseFailed, Reason: decision + ": r1/m1: " + Clip(c.reason, 40) + "; r1/m2: " + Clip(c.reason, 50) + excess}
		d.Machines.Samples = []FailureSample{{Region: "r1", Node: "m1", Reason: c.reason}, {Region: "r1", Node: "m2", Reason: c.reason}}
		want := DeploymentStanding{Output: c.output, Failure: "r1/m1: " + c.failure, Reason: decision + excess}
		got := d.Standing()
		if want.errorLine = got.errorLine; got != want || got.Brief().Summary() != c.summary {
			t.Errorf("%s: %+v, in short %q", name, got, got.Brief().Summary())
		}
	}
}

func TestStandingNamesHoldsAndRollbacks(t *testing.T) {
	for want, d := range map[string]Deployment{
		"starling resume d-1":       {ID: "d-1", Phase: PhaseRollingOut, Paused: true},
		"starling approve d-1":      {ID: "d-1", Phase: PhaseAwaitingApproval},
		"started rollback d-2":      {Phase: PhaseSucceeded, RevertedBy: "d-2"},
		"automatic rollback: error": {Phase: PhaseSucceeded, Rollback: &RollbackSummary{Reason: "error"}},
		"cancelled by ann":          {Phase: PhaseCancelled, Paused: true, Reason: "cancelled by ann"},
	} {
		if s := d.Standing(); !strings.Contains(s.Summary()+s.Undo, want) {
			t.Errorf("%+v lacks %q", s, want)
		}
	}
}

func TestStandingFindsTheErrorOfACrashLoop(t *testing.T) {
	const decision, failure = "2 of 2 machines crashed or failed, too many: ", "m1: it has crashed"
	sample := FailureSample{Node: "m1", Reason: "it has crashed" + outputLabel + "\npanic: no\n" + strings.Repeat("\tframe\n", 90)}
	reason := decision + sample.Quote(240).String()
	if got := (&FailureSample{Node: "m1", Reason: "a\nb"}).Quote(240).String(); got != "m1: a b" {
		t.Errorf("without output: %q", got)
	}
	for want, d := range map[DeploymentStanding]Deployment{
		{Output: "panic: no", Reason: decision + failure}:                                                        {Phase: PhaseFailed, Reason: reason},
		{Output: "the undone release failed with: panic: no", Undo: "automatic rollback: " + decision + failure}: {Phase: PhaseSucceeded, Rollback: &RollbackSummary{Reason: reason}},
	} {
		if got := d.Standing(); got.Output != "panic: no" || got.Brief() != want {
			t.Errorf("%+v, in short %+v", got, got.Brief())
		}
	}
}

func TestStandingInventsNoOutput(t *testing.T) {
	sample := FailureSample{Region: "r1", Node: "m1", Reason: "exited" + outputLabel + "\npanic: no"}
	for _, d := range []Deployment{
		{Rollback: &RollbackSummary{Reason: "requests failed"}},
		{BuildOnly: &BuildOnly{}, Reason: "staging failed: r1/m1: " + sample.Reason, Machines: Counts{Samples: []FailureSample{sample}}},
	} {
		if s := d.Standing(); s.Brief().Output != "" || s.Reason != d.Reason {
			t.Errorf("%+v", s)
		}
	}
}
