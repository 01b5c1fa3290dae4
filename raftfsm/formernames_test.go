package raftfsm

import (
	"strconv"
	"testing"
)

func TestFormerNamesAreBounded(t *testing.T) {
	var (
		change tx
		names  []string
	)
	for i := range maxFormerNames {
		names = append(names, strconv.Itoa(i))
	}
	change.rememberNames(names...)
	before := View{meta: change.meta}
	change.rememberNames("last")
	if after := (View{meta: change.meta}); after.HadMachine("0") || !after.HadMachine("1") || !after.HadMachine("last") {
		t.Errorf("the newest %d names are not kept", maxFormerNames)
	}
	if !before.HadMachine("0") || before.HadMachine("last") {
		t.Error("an earlier view has changed")
	}
}
