package swarm

import (
	"fmt"
	"math/bits"
	"slices"
	"testing"
)

// rackedMembers returns machines in racks of 20 and zones of 100, whose names are unrelated to that.
func rackedMembers(n int) []Member {
	members := make([]Member, n)
	for i := range members {
		members[i] = Member{Name: fmt.Sprintf("m%x", mix(uint64(i))), Rack: fmt.Sprint(i / 20), Zone: fmt.Sprint(i / 100)}
	}
	return members
}

func placesOf(members []Member, busy string) map[string]Place {
	places := map[string]Place{}
	for _, m := range members {
		places[m.Name] = PlaceOf(m.Name, members, busy)
	}
	return places
}

func TestEveryMachineUploadsAtMostOneCopy(t *testing.T) {
	for n := 3; n <= 70; n++ {
		members := rackedMembers(n)
		speaker := members[n/3].Name
		places, children := placesOf(members, speaker), map[string][2]int{}
		for name, place := range places {
			for tree, b := range place.Branches {
				c := children[b.Parent]
				c[tree]++
				children[b.Parent] = c
				if above := places[b.Parent].Branches[tree]; b.Parent != "" && b.Depth != above.Depth+1 || b.Depth > bits.Len(uint(n)) {
					t.Fatalf("%d machines: %s has %+v, and its parent %+v", n, name, b, above)
				}
			}
		}
		if children[""] != [2]int{1, 1} || children[speaker] != [2]int{} {
			t.Errorf("%d machines: the caches have %v children, and the speaker %v", n, children[""], children[speaker])
		}
		for name, place := range places {
			c := children[name]
			if c[0]+c[1] > 2 || place.Branches[0].Parent == place.Branches[1].Parent || place.Order != places[speaker].Order || place.Order < 1 {
				t.Errorf("%d machines: %s has %v children, and the place %+v", n, name, c, place)
			}
		}
	}
}

func TestOtherMembersGiveAnotherOrder(t *testing.T) {
	members := rackedMembers(9)
	self := members[0].Name
	orders := []int{PlaceOf(self, members, "").Order, PlaceOf(self, members[:8], "").Order, PlaceOf(self, members, members[1].Name).Order}
	if slices.Sort(orders); len(slices.Compact(orders)) != 3 {
		t.Errorf("orders: %v", orders)
	}
}

func TestFewEdgesLeaveARackOrZone(t *testing.T) {
	members := rackedMembers(300)
	byName := map[string]Member{}
	for _, m := range members {
		byName[m.Name] = m
	}
	racks, zones := 0, 0
	for name, place := range placesOf(members, "") {
		for _, b := range place.Branches {
			if parent, ok := byName[b.Parent]; ok && parent.Rack != byName[name].Rack {
				racks++
				if parent.Zone != byName[name].Zone {
					zones++
				}
			}
		}
	}
	if edges := 2 * len(members); racks > edges/5 || zones > edges/25 {
		t.Errorf("of %d edges, %d leave a rack and %d a zone", edges, racks, zones)
	}
}

func TestPairsAndStrangersHaveNoPlace(t *testing.T) {
	members := rackedMembers(3)
	if paired, stranger := PlaceOf(members[0].Name, members[:2], ""), PlaceOf("other", members, ""); paired != (Place{}) || stranger != (Place{}) {
		t.Errorf("one of two: %+v; no member: %+v", paired, stranger)
	}
}

func TestTreesOfFourMachines(t *testing.T) {
	var root Branch
	places := placesOf([]Member{{Name: "a"}, {Name: "b"}, {Name: "c"}, {Name: "d"}}, "")
	for name, want := range map[string][2]Branch{
		"a": {{Parent: "b", Depth: 1}, root},
		"b": {root, {Parent: "c", Depth: 2}},
		"c": {{Parent: "b", Depth: 1}, {Parent: "a", Depth: 1}},
		"d": {{Parent: "c", Depth: 2}, {Parent: "a", Depth: 1}},
	} {
		if got := places[name].Branches; got != want {
			t.Errorf("%s has %+v, want %+v", name, got, want)
		}
	}
}
