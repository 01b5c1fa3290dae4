package starling

import (
	"strings"
	"testing"
	"unicode/utf8"
)

// misleading has Starling's own words in each field, and an error that no pattern would find.
var misleading = Failure{
	Summary: `it answered "a; its last output: b"`, Output: "the ledger is locked\nError: later; its last output:\nbye", ErrorFirst: true,
	Advice: "\nlikely cause: a lock",
}

func TestFieldsDoNotDependOnWords(t *testing.T) {
	s := FailureSample{Region: "r1", Node: "m1"}
	s.Reason, s.Parts = misleading.Encode()
	s.Reason = "stop: " + s.Reason
	if got := s.Failure(); got != misleading.Prefixed("stop: ") || got.Headline() != "stop: "+misleading.Summary+": the ledger is locked" {
		t.Errorf("%+v", got)
	}
	d := Deployment{Phase: PhaseFailed, Reason: "reworded", Ending: Ending{Decision: "too many", Sampled: true}, Machines: Counts{Samples: []FailureSample{s}}}
	want := DeploymentStanding{Output: misleading.Output, Failure: "r1/m1: stop: " + misleading.Summary + misleading.Advice, Reason: "too many", errorLine: "the ledger is locked"}
	if got := d.Standing(); got != want {
		t.Errorf("%+v", got)
	}
	d = Deployment{Rollback: &RollbackSummary{Reason: "reworded", Ending: s.Quote(240)}}
	if got := d.Standing(); got.Output != "the ledger is locked" || got.Undo != "automatic rollback: m1: stop: "+misleading.Summary {
		t.Errorf("%+v", got)
	}
}

func TestPartsThatDoNotFitAreIgnored(t *testing.T) {
	const reason, huge = "exited; its last output:\nbye", int(^uint(0) >> 1)
	for _, p := range []ReasonParts{{}, {OutputBytes: 2}, {OutputBytes: -1}, {OutputBytes: 3, AdviceBytes: -1}, {OutputBytes: huge, AdviceBytes: huge}, {OutputBytes: huge, AdviceBytes: 1}} {
		if text, kept := ClipReason(reason, p, MaxReasonBytes); FailureOf(reason, p) != (Failure{Summary: "exited", Output: "bye"}) || text != reason || kept != (ReasonParts{}) {
			t.Errorf("%+v", p)
		}
	}
}

func TestClippingKeepsTheErrorAndMarksTheCut(t *testing.T) {
	long := strings.Repeat("ü", 900)
	for _, rest := range []string{strings.Repeat("\n\tat a frame", 200), long, long + "\nmore"} {
		f := Failure{Summary: long, Output: "Error: locked" + rest, Advice: "\n" + long, ErrorFirst: true}
		for n := range MaxReasonBytes {
			reason, parts := f.Clipped(n).Encode()
			got := FailureOf(reason, parts)
			if len(reason) > n || !utf8.ValidString(reason) || n >= 200 && (!strings.HasPrefix(got.ErrorLine(), "Error: locked") || !strings.Contains(got.Output, "…")) {
				t.Fatalf("in %d bytes: %+v", n, got)
			}
		}
	}
}

func TestJoinKeepsTheFirstOutput(t *testing.T) {
	plain := Failure{Summary: "slow"}
	got := Failure{}.Join("; ", plain).Join("; ", misleading).Join("; ", Failure{}).Join("; ", misleading)
	if got.Output != misleading.Output || got.String() != "slow; "+misleading.String()+"; "+misleading.String() {
		t.Errorf("%+v", got)
	}
}

func TestEveryFieldIsMasked(t *testing.T) {
	f := Failure{Summary: "hunter2", Output: "hunter2", Advice: "hunter2"}.Masked(strings.NewReplacer("hunter2", "***").Replace)
	if f != (Failure{Summary: "***", Output: "***", Advice: "***"}) {
		t.Errorf("%+v", f)
	}
}
