package raftfsm

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func (t *tx) regionUpsert(p *RegionUpsert) (Result, error) {
	g := p.Region
	if err := starling.CheckName("region", g.Name); err != nil {
		return Result{}, err
	}
	if len(g.Servers) > MaxServersPerRegion {
		return Result{}, starling.Invalidf("region.servers", "%d servers exceed the limit of %d", len(g.Servers), MaxServersPerRegion)
	}
	for _, s := range g.Servers {
		if err := checkText("region.servers", s, MaxServerAddrBytes); err != nil {
			return Result{}, err
		}
	}
	if err := checkText("region.gossip_key_id", g.GossipKeyID, MaxServerAddrBytes); err != nil {
		return Result{}, err
	}
	if len(g.Nodes) > MaxRegionNodes {
		return Result{}, starling.Invalidf("region.nodes", "%d nodes exceed the limit of %d", len(g.Nodes), MaxRegionNodes)
	}
	for _, n := range g.Nodes {
		for _, text := range []string{n.Name, n.Zone, n.Rack, n.Addr, n.HTTP} {
			if err := checkText("region.nodes", text, MaxServerAddrBytes); err != nil {
				return Result{}, err
			}
		}
	}
	if g.Name == t.region && g.Defaults != 0 {
		t.recordDefaults(g.Defaults)
	}
	old := get[Region](t.reader, tableRegions, byID, strKey(g.Name))
	switch {
	case old == nil && len(t.regions()) >= MaxRegions:
		return Result{}, fmt.Errorf("%w: there are already %d regions", starling.ErrConflict, MaxRegions)
	case old != nil && old.rec.Removed && !p.Introduced: // decided before the removal
		return Result{}, nil
	case old != nil && !old.rec.Removed && sameRegion(old.rec, &g):
		return Result{}, nil
	}
	put(t, tableRegions, old, &row[Region]{rec: &g})
	if old == nil {
		t.emit(starling.Event{Type: starling.EventRegionJoined, Detail: g.Name})
	}
	return Result{Created: old == nil}, nil
}

func (r reader) regions() []Region {
	var out []Region
	for g := range scan[Region](r, tableRegions, byID, nil) {
		out = append(out, *g.rec)
	}
	return out
}

func sameRegion(a, b *Region) bool {
	return slices.Equal(a.Servers, b.Servers) && reflect.DeepEqual(a.Nodes, b.Nodes) && a.Defaults == b.Defaults && a.GossipKeyID == b.GossipKeyID
}
