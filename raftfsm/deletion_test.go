package raftfsm

import (
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// What is kept of deleted apps is bounded. An app that gets a name of which nothing is kept any more goes on above the
// generations that its machines may remember.
func TestDeletedAppsAreForgotten(t *testing.T) {
	w := newWayBack(t)
	w.fsm.limits.deleted = 2
	digest := starling.DigestOf([]byte("v1"))
	deploy := func() starling.Generation {
		t.Helper()
		id, err := w.submit(Submit{Artifact: digest})
		if err != nil {
			t.Fatal(err)
		}
		w.rollOut(id)
		w.succeed(id)
		g, _ := w.fsm.View().Goal("web")
		return g.Generation
	}
	deploy()
	last := deploy()
	id, err := w.submit(Submit{Order: starling.OrderDelete, AtOnce: true})
	if err != nil {
		t.Fatal(err)
	}
	w.rollOut(id)
	w.succeed(id)
	v := w.fsm.View()
	if g, ok := v.Goal("web"); !ok || !g.Deleted || v.HomeOf("web") != "east" {
		t.Fatalf("machines are not told of the deletion: %+v", g)
	}
	for i := range 2 {
		name := fmt.Sprint("other", i)
		w.must(w.cmd(TypeAppApply, AppApply{App: starling.App{Name: name}}))
		w.must(w.cmd(TypeSubmit, Submit{ID: name, App: name, Order: starling.OrderDelete}))
	}
	v = w.fsm.View()
	if _, ok := v.Goal("web"); ok || v.HomeOf("web") != "" || v.HomeOf("other0") != "east" {
		t.Error("more is kept of deleted apps than may be, or not the newest")
	}
	w.must(w.cmd(TypeAppApply, AppApply{App: starling.App{Name: "web"}}))
	if now := deploy(); now.Compare(last.Next()) <= 0 {
		t.Errorf("the new app begins at generation %s, machines may have seen %s", now, last.Next())
	}
}
