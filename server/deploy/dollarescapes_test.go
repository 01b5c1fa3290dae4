package server

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestDollarEscapesNeedUpgradedServers(t *testing.T) {
	for level, want := range map[int]bool{raftfsm.LevelDollarEscapes - 1: false, raftfsm.LevelDollarEscapes: true} {
		b := oneRegion(t, 0)
		b.elect()
		b.raft.speaks = level
		app, err := b.server.ApplyApp(t.Context(), "ann", starling.App{Name: "web", Deploy: starling.DeploySpec{Run: []string{"web", "a$$b"}}}, nil)
		if err != nil || app.Deploy.DollarEscapes != want || len(app.Deploy.ArgumentWarnings()) == 0 {
			t.Errorf("level %d: %+v, %v", level, app, err)
		}
	}
}
