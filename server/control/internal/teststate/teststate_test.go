package teststate

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/raftfsm"
)

func TestEachCommandIsTheNextEntry(t *testing.T) {
	r := New(t)
	r.Register("m1", "z", "r", 10)
	r.Submit("d1", "web")
	r.Submit("d2", "web")
	if v := r.FSM.View(); v.Index() != 4 || v.CountMachines() != 1 || len(v.ActiveOf("web")) != 2 {
		t.Errorf("after a machine, an app and two deployments: index %d, deployments %v", v.Index(), v.Active())
	}
}

type failures int

func (n *failures) Fatalf(string, ...any) { *n++ }

func TestOnlyMustFailsTheTestOnARefusal(t *testing.T) {
	var failed failures
	r, unknown := New(&failed), raftfsm.Start{ID: "d1"}
	if err := r.Apply(raftfsm.TypeStart, unknown); err == nil || failed != 0 {
		t.Errorf("Apply: %v, %d failures", err, failed)
	}
	if r.Must(raftfsm.TypeStart, unknown); failed != 1 {
		t.Errorf("Must: %d failures", failed)
	}
}

func TestRegionsAndNodes(t *testing.T) {
	if got := ThreeRegions(t, time.Unix(1e9, 0)).KnownRegions(); !slices.Equal(got, []string{"a", "b", "c"}) {
		t.Errorf("regions: %v", got)
	}
	if !Node("a", "m1").Alive {
		t.Error("a node is not alive")
	}
}

// stopper ends the caller with its message, as Fatalf ends a test.
type stopper struct{}

func (stopper) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

func TestAPayloadThatCannotBeEncodedFailsTheTestWithItsCause(t *testing.T) {
	defer func() {
		if message := fmt.Sprint(recover()); !strings.Contains(message, "chan int") {
			t.Errorf("the test ends with %q", message)
		}
	}()
	t.Log(New(stopper{}).Apply(raftfsm.TypeStart, make(chan int)))
}
