package raftfsm

import (
	"errors"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestCommandsBesideAppsAreNoted(t *testing.T) {
	d := newDriver(t)
	d.must(d.cmd(TypeAppApply, AppApply{App: starling.App{Name: "shop"}}))
	d.must(d.cmd(TypeAppRan, AppRan{App: "shop", Program: strings.Repeat("migrate", 100), Region: "us", Machine: "m1"}))
	events, _ := d.fsm.View().EventsAfter(0, 0, 10)
	last := events[len(events)-1]
	if last.Type != starling.EventAppRan || last.App != "shop" || !strings.HasSuffix(last.Detail, " on us/m1") || len(last.Detail) > maxProgramBytes+20 {
		t.Errorf("%+v", last)
	}
	if err := d.try(d.cmd(TypeAppRan, AppRan{App: "nope", Program: "ls", Region: "us", Machine: "m1"}))[0].Err; !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("an app that is not there: %v", err)
	}
	if err := d.try(d.cmd(TypeAppRan, AppRan{App: "shop", Program: "ls", Region: "us"}))[0].Err; !starling.IsInvalid(err) {
		t.Errorf("no machine: %v", err)
	}
}
