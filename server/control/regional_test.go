package control

import (
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

// regionRecord settles, and returns the home's record of a region.
func (w *world) regionRecord(name string) raftfsm.Region {
	w.t.Helper()
	w.settle()
	for _, r := range w.view().Regions() {
		if r.Name == name {
			return r
		}
	}
	w.t.Fatalf("region %s has no record", name)
	return raftfsm.Region{}
}

func TestARegionsOwnRecordFollowsItsCachesAndGossipKey(t *testing.T) {
	w := newWorld(t, 0)
	w.members[0].Alive = false
	if got := w.regionRecord("east").Nodes; len(got) != 2 || got[0].Name != "c1" || got[0].Alive {
		t.Errorf("the nodes are %+v", got)
	}
	w.leader.Conf.GossipKeyID = func() string { return "k2" }
	if got := w.regionRecord("east").GossipKeyID; got != "k2" {
		t.Errorf("the key is %q", got)
	}
}

func TestAnUpgradedRegionRecordsItsDefaultsWithEveryApp(t *testing.T) {
	w := newWorld(t, 0)
	w.leader.Conf.UpgradedFromLevel4 = true
	if got := w.regionRecord("east").Defaults; got != starling.DefaultsStopFirst {
		t.Errorf("the region has the defaults %d", got)
	}
	w.app("web")
	w.settle()
	if a, _ := w.view().App("web"); a.Deploy.RecordedDefaults != starling.DefaultsStopFirst {
		t.Errorf("the app has the defaults %d", a.Deploy.RecordedDefaults)
	}
}

func TestTheServersOfAnotherRegionAreKeptUntilItNamesOthers(t *testing.T) {
	w, west := eastAndWest(t, 0, 0)
	west.members[1].Addr = "moved.west:7471"
	wantRegionNames(t, "servers", w.regionRecord("west").Servers, "moved.west:7471")
	west.cutOff = true
	w.elect(w.testRegion)
	wantRegionNames(t, "servers after an election", w.regionRecord("west").Servers, "moved.west:7471")
}

func TestConfiguredRegionsAreRecordedWithAtMost32Servers(t *testing.T) {
	w := newWorld(t, 0)
	var many []string
	for i := range 40 {
		many = append(many, fmt.Sprint("s", i, ".west:7471"))
	}
	w.leader.SetRegions(map[string][]string{"north": nil, "west": many})
	if north, west := w.regionRecord("north").Servers, w.regionRecord("west").Servers; len(north) != 0 || len(west) != 32 {
		t.Errorf("north has %d servers and west %d", len(north), len(west))
	}
}

func TestThereAreAtMost64OtherRegions(t *testing.T) {
	configured := map[string][]string{}
	for i := range 70 {
		configured[fmt.Sprint("r", i)] = nil
	}
	if got := OtherRegions(teststate.New(t).FSM.View(), "east", configured); len(got) != 64 {
		t.Errorf("there are %d", len(got))
	}
}
