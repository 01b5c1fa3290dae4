package deploy_test

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestDollarEscapesNeedUpgradedServers(t *testing.T) {
	for level, want := range map[int]bool{raftfsm.LevelDollarEscapes - 1: false, raftfsm.LevelDollarEscapes: true} {
		b := servertest.OneRegion(t, 0)
		b.Elect()
		b.Raft.Speaks = level
		app, err := b.Server.Deploy.ApplyApp(t.Context(), "ann", starling.App{Name: "web", Deploy: starling.DeploySpec{Run: []string{"web", "a$$b"}}}, nil)
		if err != nil || app.Deploy.DollarEscapes != want || len(app.Deploy.ArgumentWarnings()) == 0 {
			t.Errorf("level %d: %+v, %v", level, app, err)
		}
	}
}
