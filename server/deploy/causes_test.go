package deploy_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestAbortCanBeRepeated(t *testing.T) {
	for name, finish := range map[string]*raftfsm.Finish{
		"this release":     nil,
		"an older server":  {Reason: "aborted by ann: too slow"},
		"another sentence": {Reason: "reworded", Cause: starling.CauseAborted, AbortedBy: "ann"},
	} {
		for _, rollback := range []bool{false, true} {
			s := servertest.NewServing(t, nil, unchanged)
			s.Release("v1", "v2")
			id := "v3"
			if rollback {
				s.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: id, App: "web", Rollback: true, Preempt: true})
			} else {
				s.Begin(id)
			}
			abort := func(actor string) error {
				_, err := s.Server.Deploy.Act(t.Context(), actor, id, starling.ActionAbort, starling.ActionOptions{})
				return err
			}
			if finish != nil {
				finish.ID, finish.Phase = id, starling.PhaseFailed
				s.Must(raftfsm.TypeFinish, *finish)
			} else if err := abort("ann"); err != nil {
				t.Fatal(err)
			} else {
				servertest.WantCause(t, s.Deployment(id), starling.CauseAborted)
			}
			if again, other := abort("ann"), abort("bob"); again != nil || !errors.Is(other, starling.ErrConflict) {
				t.Errorf("%s, %q: again: %v; by another user: %v", name, s.Deployment(id).Reason, again, other)
			}
		}
	}
}

func TestCancellationsHaveCauses(t *testing.T) {
	s := secondRollout(t, unchanged)
	if _, err := s.Server.Deploy.Act(t.Context(), "ann", "v2", starling.ActionCancel, starling.ActionOptions{Reason: "a mistake"}); err != nil {
		t.Fatal(err)
	}
	servertest.WantCause(t, s.Deployment("v2"), starling.CauseCancelled)

	s.Begin("v3")
	s.Await("v3", starling.PhaseRollingOut)
	if _, _, err := s.Server.Deploy.Enqueue(t.Context(), "ann", raftfsm.Submit{App: "web", Rollback: true, Preempt: true}); err != nil {
		t.Fatal(err)
	}
	servertest.WantCause(t, s.Deployment("v3"), starling.CausePreempted)
}

func TestAnalysisFailuresHaveCauses(t *testing.T) {
	for cause, fault := range map[starling.Cause]servertest.Fault{starling.CauseCrashed: {Crashed: true}, starling.CauseMetric: {ErrorRate: 1}} {
		s := secondRollout(t, unchanged)
		s.Break("v2", fault)
		servertest.WantCause(t, s.Await("v2", starling.PhaseFailed), cause)
	}
}

// lockedLedger is a crash whose error only the fields identify.
func lockedLedger() servertest.Fault {
	f := servertest.Fault{Failed: true}
	f.Reason, f.Parts = starling.Failure{
		Summary: "exited", Output: "the ledger is locked\nError: later" + strings.Repeat("\n\tat a frame", 100), ErrorFirst: true,
	}.Encode()
	return f
}

func TestAFailureReachesTheRecordAsFields(t *testing.T) {
	s := secondRollout(t, unchanged)
	s.Break("v2", lockedLedger())
	d := s.Await("v2", starling.PhaseFailed)
	if got := d.Standing().Brief(); d.Ending.Decision != got.Reason || got.Output != "the ledger is locked" {
		t.Errorf("%+v from %+v", got, d.Ending)
	}
	servertest.Contains(t, d.Reason, d.Ending.Decision, "the ledger is locked")
}

func TestAFailureReachesARollbackAsFields(t *testing.T) {
	s := servertest.NewServing(t, nil, watchOneMinute)
	s.Release("v0", "v1")
	s.For(time.Minute)
	s.Release("v2")
	s.Faults["v2"] = onlyIn("ap", 4, lockedLedger())
	r := awaitRevert(t, s).Rollback
	if r.Ending.Error != "the ledger is locked" || r.Reason != r.Ending.Decision+"; its last output: the ledger is locked" {
		t.Errorf("%+v", r)
	}
}
