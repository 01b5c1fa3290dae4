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
		return RulesApply{Rules: []starling.Rule{{Name: name, People: []string{"ann"}, Role: starling.ACLViewer}}}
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

func TestThePrivacyKeyFollowsTheRulesThatMakeAnAppPrivate(t *testing.T) {
	rule := func(name, app string, private bool) starling.Rule {
		return starling.Rule{Name: name, People: []string{"ann"}, Role: starling.ACLViewer, Apps: []string{app}, Private: private}
	}
	d := withWeb(t)
	keyWith := func(rules ...starling.Rule) string {
		d.do(TypeRulesApply, RulesApply{Rules: rules})
		return d.fsm.View().PrivacyKey("web")
	}
	public, ofAnother := rule("public", "web", false), rule("api", "api", true)
	wantEqual(t, "a public app", keyWith(public, ofAnother), "")
	wantEqual(t, "an unknown app", d.fsm.View().PrivacyKey("api"), "")
	key := keyWith(rule("team", "web", true))
	wantEqual(t, "a private app has none", key == "", false)
	wantEqual(t, "with unrelated rules", keyWith(public, rule("team", "web", true), ofAnother), key)
	wantEqual(t, "another private rule gives the same", keyWith(rule("auditors", "web", true)) == key, false)
}

func TestRulesAndApproversUseGroups(t *testing.T) {
	d := withWeb(t)
	d.applyTargets("without-approvers", "")
	d.changeWeb(func(a *starling.App) {
		a.Deploy.Strategy.Approval, a.Deploy.Strategy.Approvers = true, &starling.Approvers{Count: 1, Groups: []string{"leads"}}
	})
	d.do(TypeRulesApply, RulesApply{Rules: []starling.Rule{{Name: "read", Groups: []string{"staff"}, Role: starling.ACLViewer}}})
	wantEqual(t, "groups", d.fsm.View().UsedGroups(), map[string]bool{"leads": true, "staff": true})
}
