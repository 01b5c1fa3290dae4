package raftfsm

import (
	"reflect"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Older servers drop the codes, and must compute the same audit entries.
func TestCodesAreNotAudited(t *testing.T) {
	plain := starling.Deployment{
		Reason: "a", Verdicts: []starling.MetricVerdict{{Reason: "b"}}, Machines: starling.Counts{Samples: []starling.FailureSample{{Reason: "c"}}},
	}
	coded := starling.Deployment{
		Reason: "a", Cause: starling.CauseAborted, AbortedBy: "ann", Branch: "main", LogTimes: map[string]string{"build.1": "0:1"},
		Verdicts: []starling.MetricVerdict{{Reason: "b", Cause: starling.CauseLittleTraffic}},
		Machines: starling.Counts{Samples: []starling.FailureSample{{Reason: "c", Cause: starling.CauseCheckTimeout, Previous: true, Fault: starling.FaultDiskFull}}},
	}
	if a, b := auditValue(reflect.ValueOf(plain), ""), auditValue(reflect.ValueOf(coded), ""); !reflect.DeepEqual(a, b) {
		t.Errorf("without codes: %v\nwith codes: %v", a, b)
	}
}

func TestCausesAndBranchesAreRecorded(t *testing.T) {
	w := playUnfinished(t, "v1 v2")
	for _, id := range []string{"aborted", "preempted"} {
		w.do(TypeSubmit, Submit{ID: id, App: "web", Artifact: digestOf("v3"), Branch: "main"})
	}
	w.do(TypeFinish, Finish{ID: "aborted", Phase: starling.PhaseFailed, Cause: starling.CauseAborted, AbortedBy: "bob"})
	w.do(TypeSubmit, Submit{ID: "back", App: "web", Rollback: true, Stepwise: true, Preempt: true, CancelCause: starling.CausePreempted})
	for id, want := range map[string][3]string{"aborted": {"aborted", "bob", "main"}, "preempted": {"preempted", "", "main"}, "back": {}} {
		d := w.job(id)
		wantEqual(t, id, [3]string{string(d.Cause), d.AbortedBy, d.Branch}, want)
	}
}
