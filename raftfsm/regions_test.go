package raftfsm

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestARegionsRecordIsReplacedOnlyAfterAChange(t *testing.T) {
	for name, c := range map[string]struct {
		next     Region
		replaced bool
	}{
		"none":       {},
		"servers":    {Region{Servers: []string{"s:1"}}, true},
		"nodes":      {Region{Nodes: []starling.Node{{Name: "cache"}}}, true},
		"defaults":   {Region{Defaults: 5}, true},
		"gossip key": {Region{GossipKeyID: "key"}, true},
	} {
		d := regionsOf(t, "east")["east"]
		before := d.fsm.View().Directory()
		c.next.Name = "east"
		d.do(TypeRegionUpsert, RegionUpsert{Region: c.next})
		wantEqual(t, name, d.fsm.View().Directory() != before, c.replaced)
	}
}

func TestARemovedRegionReturnsOnlyByIntroducingItself(t *testing.T) {
	for _, introduced := range []bool{false, true} {
		d := newDriver(t)
		d.do(TypeRegionUpsert, RegionUpsert{Region: Region{Name: "west", Removed: true}})
		d.do(TypeRegionUpsert, RegionUpsert{Region: Region{Name: "west"}, Introduced: introduced})
		wantEqual(t, "regions", d.fsm.View().Regions(), []Region{{Name: "west", Removed: !introduced}})
	}
}
