package raftfsm

import (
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
