package backup_test

import (
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/backup"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestRegionStoresPushesForAppsOfOtherRegions(t *testing.T) {
	us, eu := servertest.OneRegion(t, 1), servertest.NewBench(t, "eu", nil)
	us.RollOut(servertest.ToStaging(t, us, nil), "d1", "m0")
	eu.Must(raftfsm.TypeMirror, raftfsm.Mirror{Batch: us.FSM.View().ChangedSince("us", 0)})
	pushed := starling.Digest{1}
	eu.Must(raftfsm.TypeArtifactRegister, raftfsm.ArtifactRegister{Artifact: starling.Artifact{Digest: pushed, App: "web"}})
	copied, kept := backup.Retained(eu.FSM.View())
	if !slices.Equal(copied, []starling.Digest{pushed}) || !slices.Contains(kept, us.Deployment("d1").Artifact) {
		t.Errorf("it copies %v and keeps %v", copied, kept)
	}
}

func TestADeletedAppsArtifactIsStoredForAnotherApp(t *testing.T) {
	us, pushed := servertest.OneRegion(t, 1), starling.Digest{1}
	us.RollOut(servertest.ToStaging(t, us, nil), "d1", "m0")
	for _, app := range []string{"absent", "web"} {
		us.Must(raftfsm.TypeArtifactRegister, raftfsm.ArtifactRegister{Artifact: starling.Artifact{Digest: pushed, App: app}})
		if copied, _ := backup.Retained(us.FSM.View()); slices.Contains(copied, pushed) != (app == "web") {
			t.Errorf("after a push for %s, it copies %v", app, copied)
		}
	}
}
