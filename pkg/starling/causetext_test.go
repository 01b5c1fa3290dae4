package starling

import (
	"testing"
)

// The sentences in this file are those that the named releases write. They must never be updated.

const failedRollback = "the rollback failed: release 2 (artifact 3bfc269594ef) is still running. Cause: " // since 0.3.0

func TestReleasedEndReasons(t *testing.T) {
	for reason, want := range map[string]Cause{
		// Since 0.1.0.
		"cancelled by ann": CauseCancelled,
		"cancelled by":     CauseCancelled,
		"cancelled by rollback: a token with that name": CauseCancelled,
		"aborted by ann: it crashed or failed, I think": CauseAborted,
		"superseded by deployment d-2, which is newer":  "",
		"": "",
		// 0.2.0.
		"the branch has moved on: commit 0123abc is newer, and its push was told before": CauseLatePush,
		"metric errors, wave 1 of 2 in eu, failed: 3 is above 2; the old release has 1":  CauseMetric,
		// Since 0.3.0.
		"the branch has moved on: commit 0123abc is newer, and its push was received earlier": CauseLatePush,
		"cancelled by rollback d-2": CausePreempted,
		"cancelled by stop d-2, which does not wait for unreachable regions: ap":                CausePreempted,
		failedRollback + "aborted by ann":                                                       CauseAborted,
		"the rollback failed: the app is still stopped. Cause: aborted by ann: no. Cause: none": CauseAborted,
		"the rollback failed: the bad release is still running on machines that have not switched. Run `starling rollback web --to 1 --skip-hooks`, " +
			"or list the hook in skip_on_rollback and apply the app file. Cause: aborted by ann": CauseAborted,
		// Since 0.4.0.
		"cancelled by stop d-2": CausePreempted,
		"2 of 12 machines crashed or failed, more than the 0% allowed":                  CauseCrashed,
		failedRollback + "2 of 12 machines crashed or failed, more than the 0% allowed": CauseCrashed,
		// 0.5.0.
		"the push changes no file in source.paths, so the app stays stopped; to deploy the commit anyway: starling deploy web --sha 0123abc": CauseUnrelatedPush,
		// An app's output decides nothing.
		"m1: exit status 1; its last output:\na job crashed or failed, sorry. Cause: aborted by ann": "",
	} {
		if got := (&Deployment{Reason: reason}).EndCause(); got != want {
			t.Errorf("%q: got %q, want %q", reason, got, want)
		}
		if got := (&Deployment{Reason: reason, Cause: "later"}).EndCause(); got != "later" {
			t.Errorf("%q: the text overrules the code: %q", reason, got)
		}
	}
}

func TestWasAbortedBy(t *testing.T) {
	for _, d := range []Deployment{
		{Reason: "aborted by ann"}, {Reason: "aborted by ann: by bob"}, {Reason: failedRollback + "aborted by ann"},
		{Reason: "reworded", Cause: CauseAborted, AbortedBy: "ann"},
	} {
		if !d.WasAbortedBy("ann") || d.WasAbortedBy("an") || d.WasAbortedBy("bob") {
			t.Errorf("%q: it was aborted by ann alone", d.Reason)
		}
	}
	if d := (Deployment{Reason: "cancelled by ann"}); d.WasAbortedBy("ann") {
		t.Error("a cancellation counts as an abort")
	}
}

func TestReleasedSampleReasons(t *testing.T) {
	type decision struct {
		cause             Cause
		previous, machine bool
	}
	const (
		timeout  = "it was healthy, but now fails: no answer within health.timeout: context deadline exceeded"        // 0.5.0
		previous = "the release still running: "                                                                      // since 0.3.0
		broken   = "the machine appears to be broken (the disk is full): "                                            // 0.5.0
		unknown  = "its state is unknown, because its reports do not reach m0: open the QUIC port (UDP) between them" // since 0.4.0
	)
	for _, c := range []struct {
		text  string
		codes FailureSample
		want  decision
	}{
		{"out of memory", FailureSample{}, decision{}},
		{timeout, FailureSample{Cause: CauseCheckTimeout}, decision{cause: CauseCheckTimeout}},
		{"cannot fetch; " + previous + "exit status 1", FailureSample{Previous: true}, decision{previous: true}},
		{broken + "no space left on device", FailureSample{Fault: FaultDiskFull}, decision{machine: true}},
		{unknown, FailureSample{Cause: CauseUnreported}, decision{CauseUnreported, false, true}},
		{broken + previous + timeout, FailureSample{Cause: CauseCheckTimeout, Previous: true, Fault: FaultDiskFull}, decision{CauseCheckTimeout, true, true}},
	} {
		c.codes.Reason = "reworded"
		for _, s := range []FailureSample{{Reason: c.text}, c.codes} {
			if got := (decision{s.EffectiveCause(), s.ConcernsPrevious(), s.ConcernsMachine()}); got != c.want {
				t.Errorf("%+v: got %+v, want %+v", s, got, c.want)
			}
		}
	}
}

func TestReleasedVerdictReasons(t *testing.T) {
	for reason, want := range map[string]Cause{ // since 0.4.0
		"too little traffic: 17 of 619 requests failed":                                 CauseLittleTraffic,
		"ignored by ann; it was unknown: too little traffic: 17 of 619 requests failed": CauseLittleTraffic,
		"no clear result: 17 of 619 requests failed":                                    "",
	} {
		if got := (&MetricVerdict{Reason: reason}).EffectiveCause(); got != want {
			t.Errorf("%q: got %q, want %q", reason, got, want)
		}
	}
}

func TestEndedByVerdict(t *testing.T) {
	passed, failed := MetricVerdict{Metric: "queue", State: VerdictPassed}, MetricVerdict{Metric: "errors", State: VerdictFailed, Reason: "3 is above 2"}
	d := Deployment{Verdicts: []MetricVerdict{passed, failed}}
	released := "metric " + d.VerdictText(failed)
	for _, c := range []struct {
		cause  Cause
		reason string
		want   bool
	}{{"", released, true}, {"", failedRollback + released, true}, {CauseMetric, "reworded", true}, {CauseAborted, "aborted by ann", false}} {
		if d.Cause, d.Reason = c.cause, c.reason; d.EndedBy(failed) != c.want || d.EndedBy(passed) {
			t.Errorf("%+v", c)
		}
	}
}

func TestReasonsWithOutput(t *testing.T) {
	for _, c := range []struct{ reason, summary, headline string }{
		{"exit status 1", "exit status 1", "exit status 1"},
		{"exit status 1; its last output:\nstarting\nbye", "exit status 1", "exit status 1: bye"},
		{"exit status 1; its last output:\n  NameError: x\nbye", "exit status 1", "exit status 1: NameError: x"},
		{"exit status 1; its last output:\nbye\nearlier output: no database", "exit status 1", "exit status 1: no database"},
	} {
		f := storedFailure(c.reason)
		summary, hasOutput := f.Summary, f.Output != ""
		if got := Headline(c.reason); summary != c.summary || hasOutput != (summary != c.reason) || got != c.headline {
			t.Errorf("%q: summary %q, headline %q", c.reason, summary, got)
		}
	}
}
