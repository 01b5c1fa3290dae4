package election

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestATakeoverContinuesUntilAllHasMovedAndTheLostRegionHasSeenIt(t *testing.T) {
	p := newPlay(t, 1, 3)
	a, b := p.regions[0], p.regions[1]
	for i := range raftfsm.MaxTakeoverRecords { // with app x, more than one entry moves
		if err := a.apply(raftfsm.TypeAppApply, raftfsm.AppApply{App: starling.App{Name: fmt.Sprint("app", i)}}).Err; err != nil {
			t.Fatal(err)
		}
	}
	for b.fsm.View().MirrorIndex("a") < a.index {
		b.copyOf(a)
	}
	order := raftfsm.Takeover{From: "a", Epoch: b.fsm.View().NextEpoch("a")}
	for done := false; !done; {
		res := b.apply(raftfsm.TypeTakeover, order)
		if res.Err != nil {
			t.Fatal(res.Err)
		}
		want := []raftfsm.Takeover{order}
		if done = res.Takeover.Stage == starling.TakeoverDone; done {
			want = nil
		}
		if takeovers, returned := b.leader.NextSteps(b.fsm.View()); !reflect.DeepEqual(takeovers, want) || returned != nil {
			t.Fatalf("next are %+v and %+v, want only %+v", takeovers, returned, want)
		}
	}
	b.leader.Echoed("a", nil, b.index)
	if _, returned := b.leader.NextSteps(b.fsm.View()); !reflect.DeepEqual(returned, []raftfsm.Returned{{Region: "a"}}) {
		t.Errorf("after region a has read the log: %+v", returned)
	}
}
