package workers

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

func TestRepositoriesTakeTurns(t *testing.T) {
	for _, running := range []bool{true, false} {
		f := teststate.New(t)
		submitDockerfile(f, "d1", "cart", "shop")
		submitDockerfile(f, "d2", "search", "shop")
		submitDockerfile(f, "d3", "tools", "tools")
		queue := dockerfileQueue(askOf("a/0"))
		batch := queue.Take(f.FSM.View())
		f.Must(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "a/0", Deployment: batch[0].Pick, Images: true})
		if queue.Done(batch); running {
			queue = dockerfileQueue() // a new leader sees only the state
		} else {
			f.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: "d1", Phase: starling.PhaseCancelled})
		}
		if queue.Add(askOf("b/0")); take(f, queue)["b/0"] != "d3" {
			t.Errorf("the first build runs: %t; its repository has a second turn", running)
		}
	}
}

func TestTheHighestPriorityGetsTheOnlySlot(t *testing.T) {
	f := teststate.New(t)
	f.Submit("d1", "web")
	f.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "urgent", App: "web", Ref: "main", Priority: 5, BuildOnly: &starling.BuildOnly{}})
	if got := take(f, queueOf(askOf("a/0"))); got["a/0"] != "urgent" {
		t.Errorf("took %v", got)
	}
}
