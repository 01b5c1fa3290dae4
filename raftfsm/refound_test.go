package raftfsm

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestARegionIsRefoundedWhenItsLogRestartsFromTheTime(t *testing.T) {
	const dayBefore = 18 * IndexStep // where new servers start a day before epoch, three hours into 2026
	for name, c := range map[string]struct {
		before, after uint64 // west's index at the takeover and on its return
		want          bool
	}{
		"new servers":                {before: 10, after: dayBefore, want: true},
		"a restore in place":         {before: 10, after: dayBefore - 1},
		"servers from before return": {before: dayBefore, after: dayBefore + 10},
	} {
		rs := regionsOf(t, "east", "west")
		east, west := rs["east"], rs["west"]
		east.do(TypeMirror, Mirror{Batch: starling.Mirror{Home: "west", Index: c.before}})
		wantEqual(t, name+": without a takeover", east.fsm.View().Refounded("west"), false)
		east.do(TypeTakeover, Takeover{From: "west", Epoch: east.fsm.View().NextEpoch("west")})
		west.index = c.after - 1
		east.pull(west)
		east.do(TypeMirror, Mirror{Batch: starling.Mirror{Home: "west", Index: c.after}})
		wantEqual(t, name+": in east", east.fsm.View().Refounded("west"), c.want)
		wantEqual(t, name+": in west", west.fsm.View().Refounded("west"), c.want)
	}
}
