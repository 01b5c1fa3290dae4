package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestDecisionsGetTheLevelOfTheirPayload(t *testing.T) {
	for _, c := range []struct {
		decision Decision
		want     int
	}{
		{Decision{raftfsm.TypeMachineStanding, raftfsm.MachineStanding{Cordon: true}}, 5},
		// A leader proposes these unasked, so they must neither be refused beside older servers nor prevent a downgrade.
		{Decision{raftfsm.TypeRegionUpsert, raftfsm.RegionUpsert{Region: raftfsm.Region{Defaults: starling.Defaults2, GossipKeyID: "k"}}}, 1},
		{Decision{raftfsm.TypeWave, raftfsm.Wave{Healthy: 1}}, 1},
		{Decision{raftfsm.TypeAdvance, raftfsm.Advance{Unreachable: []string{"west"}}}, 1},
		{Decision{raftfsm.TypeFinish, raftfsm.Finish{Unreachable: []string{"west"}}}, 1},
	} {
		cmds, err := new(LeaderState).Commands([]Decision{c.decision}, time.Unix(1, 0), "server:a")
		if err != nil {
			t.Fatal(err)
		}
		if got := cmds[0].Needs(); got != c.want {
			t.Errorf("%s needs level %d, want %d", c.decision.Type, got, c.want)
		}
	}
}
