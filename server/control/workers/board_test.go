package workers

import (
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

func TestWorkerThatCannotSignStillRunsHooks(t *testing.T) {
	v := teststate.New(t).FSM.View()
	var b Board
	b.Tested("a", rpc.WorkerFault{Fault: starling.FaultCannotBuild, BuildsOnly: true}, v.Clock())
	b.AskedForHook("a", v.Clock())
	if b.Excludes(v, "a", Job{Key: "hook"}, v.Clock()) || !b.Excludes(v, "a", BuildJob(&starling.Deployment{}), v.Clock()) {
		t.Error("want it excluded from builds only")
	}
}
