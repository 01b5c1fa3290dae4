package raftfsm

import "testing"

func TestImagesAreSplitOnlyAfterTheCommand(t *testing.T) {
	d := withWeb(t)
	wantEqual(t, "before", d.fsm.View().SplitsImages(), false)
	d.do(TypeSplitImages, SplitImages{})
	wantEqual(t, "after", restored(t, d.fsm).View().SplitsImages(), true)
}
