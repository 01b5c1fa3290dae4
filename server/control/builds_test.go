package control

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestBuildsInTheWorkersQueue(t *testing.T) {
	f := newPopulation(t, 100)
	apply := func(command raftfsm.Type, payload any) {
		t.Helper()
		if err := f.apply(command, payload); err != nil {
			t.Fatal(err)
		}
	}
	f.submit("deployment", "web")
	apply(raftfsm.TypeSubmit, raftfsm.Submit{ID: "build", App: "web", SHA: strings.Repeat("b", 40), BuildOnly: &starling.BuildOnly{}})
	var line JobLine
	if line.Order(f.fsm.View(), nil); line.Heads["web"].id != "deployment" {
		t.Errorf("the deployment has lost its waiting time: %v", line.Heads)
	}
	apply(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "a/0", Deployment: "build"})
	apply(raftfsm.TypeJobFail, raftfsm.JobFail{ID: "build", Lease: f.fsm.View().BuiltBy("a/0")[0].Lease, Reason: "exit 1"})
	if recentFailures(f.fsm.View(), &starling.Deployment{App: "web", SHA: strings.Repeat("b", 40)})["a"] == 0 {
		t.Error("a repeated build would not prefer another worker")
	}
}

func TestWorkerThatCannotSignStillRunsHooks(t *testing.T) {
	v := newPopulation(t, 100).fsm.View()
	var b WorkerBoard
	b.Tested("a", rpc.WorkerFault{Fault: starling.FaultCannotBuild, BuildsOnly: true}, v.Clock())
	b.AskedForHook("a", v.Clock())
	if b.Excludes(v, "a", WorkerJob{Key: "hook"}, v.Clock()) || !b.Excludes(v, "a", BuildJob(&starling.Deployment{}), v.Clock()) {
		t.Error("want it excluded from builds only")
	}
}
