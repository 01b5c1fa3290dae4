package raftfsm

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestOnlyEnvironmentsTakeTheirLevel(t *testing.T) {
	for want, app := range map[int]starling.App{0: {}, LevelEnvironments: {Environment: &starling.Environment{}}} {
		var sub Submit
		if want != 0 {
			sub.Carried = &Carried{}
		}
		for typ, payload := range map[Type]any{TypeAppApply: AppApply{App: app}, TypeSubmit: sub, TypeMirror: Mirror{Batch: starling.Mirror{Apps: []*starling.App{&app}}}} {
			if c, err := NewCommand(typ, time.Time{}, "", payload); err != nil || c.Level != want {
				t.Errorf("%s: level %d, want %d: %v", typ, c.Level, want, err)
			}
		}
	}
}

func TestPromotionKeepsItsCommits(t *testing.T) {
	east, _, _ := released(t, 1)
	commits := &starling.CommitLog{Commits: []starling.Commit{{SHA: strings.Repeat("a", 40), Subject: "Add a cart"}}}
	carried := &Carried{SHA: commits.Commits[0].SHA, Commits: commits, Promotion: &starling.Promotion{Environment: "staging"}}
	release, _ := east.fsm.View().Release("web")
	east.must(east.cmd(TypeSubmit, Submit{ID: "promoted", App: "web", Artifact: release.Artifact, Regions: []string{"east"}, Carried: carried}))
	if d, _ := east.fsm.View().Deployment("promoted"); !reflect.DeepEqual(d.Commits, commits) {
		t.Errorf("commits: %+v", d.Commits)
	}
}
