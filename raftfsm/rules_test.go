package raftfsm

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestTheLaterRulesStay(t *testing.T) {
	rs := regionsOf(t, "east", "west")
	east, west := rs["east"], rs["west"]
	named := func(name string) RulesApply {
		return RulesApply{Rules: []starling.Rule{{Name: name, People: []string{"ann"}, Grant: starling.Grant{Role: starling.ACLViewer}}}}
	}
	meet := func(want string) {
		t.Helper()
		e, w := east.fsm.View().Rules(), west.fsm.View().Rules()
		east.must(east.cmd(TypeRulesAdopt, w))
		west.must(west.cmd(TypeRulesAdopt, e))
		for name, d := range rs {
			again := New(name)
			if err := again.Restore(io.NopCloser(bytes.NewReader(snapshotOf(t, d.fsm)))); err != nil {
				t.Fatal(err)
			}
			if got := again.View().Rules().Rules[0].Name; got != want {
				t.Errorf("%s has %s, want %s", name, got, want)
			}
		}
	}
	west.must(west.cmd(TypeRulesApply, named("first")))
	east.clock = east.clock.Add(time.Hour)
	east.must(east.cmd(TypeRulesApply, named("apart")))
	meet("apart")
	west.must(west.cmd(TypeRulesApply, named("by-a-slow-clock")))
	meet("by-a-slow-clock")
	if err := east.attempt(TypeRulesApply, RulesApply{IfRevision: new(uint64)}); !errors.Is(err, starling.ErrConflict) {
		t.Errorf("over somebody's change: %v", err)
	}
}

func TestWhatOlderServersWouldForgetTakesLevelAccess(t *testing.T) {
	d := regionsOf(t, "east")["east"]
	app, token := starling.App{}, starling.Token{Grant: &starling.Grant{}}
	app.Deploy.Strategy.Approvers = &starling.Approvers{}
	for want, payloads := range map[int][]any{
		0: {AppApply{}, Approve{}, TokenCreate{Token: starling.Token{FourEyes: true}}},
		LevelAccess: {
			AppApply{App: app}, AppApply{App: starling.App{Labels: map[string]string{"a": "b"}}}, Approve{Emergency: "x"}, TokenCreate{Token: token},
			Mirror{Batch: starling.Mirror{Tokens: []*starling.Token{&token}}}, Mirror{Batch: starling.Mirror{Apps: []*starling.App{&app}}},
			Mirror{Batch: starling.Mirror{Deployments: []*starling.Deployment{{Spec: app}}}},
		},
	} {
		for _, p := range payloads {
			if got := d.cmd(TypeAppApply, p).Level; got != want {
				t.Errorf("%+v: level %d", p, got)
			}
		}
	}
}
