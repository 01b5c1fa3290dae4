package cell

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Most apps run on few of a cell's members. So a tally keeps each selector's matches, and a change of one member
// invalidates only the counts of the apps that involve it.

// memberState is all that counts depend on, apart from a member's reports.
type memberState struct {
	node     starling.Node
	slot     int
	delivery Delivery
}

// selection is the members that a selector matches.
type selection struct {
	selector starling.AnyOf // empty if it is invalid
	members  map[*memberState]bool
	changes  uint64 // of those members
}

// involved is a member that an app's present or former targets match, or that has reported on it.
type involved struct {
	*memberState
	selectors uint8 // see rpc.RunState
}

// SetMembers takes the present members, sorted by name, and forgets those that left. Dead
// ones count as absent where a goal selects them. The slice is kept.
func (t *Tally) SetMembers(nodes []starling.Node) {
	left := maps.Clone(t.members)
	for _, n := range nodes {
		delete(left, n.Name)
		now, m := memberState{n, t.slots[n.Name], t.words[n.Name].Delivery}, t.members[n.Name]
		if m == nil {
			m = new(memberState)
			t.members[n.Name] = m
		}
		if !reflect.DeepEqual(m, &now) {
			*m = now
			t.memberChanged(m)
		}
	}
	for name, m := range left {
		delete(t.members, name)
		t.memberChanged(m)
	}
	maps.DeleteFunc(t.silences, func(name string, _ silence) bool { return t.members[name] == nil || !t.members[name].node.Alive })
	if zoneless := slices.ContainsFunc(nodes, func(n starling.Node) bool { return n.Alive && n.Zone == "" }); zoneless != t.zoneless {
		t.zoneless = zoneless
		t.version++
	}
	t.nodes = nodes
}

// SetDraining takes the machines that no goal targets.
func (t *Tally) SetDraining(names []string) {
	if len(names) == len(t.barred) && !slices.ContainsFunc(names, func(n string) bool { return !t.barred[n] }) {
		return
	}
	was := t.barred
	t.barred = make(map[string]bool, len(names))
	for _, n := range names {
		t.barred[n] = true
	}
	for name, m := range t.members {
		if was[name] != t.barred[name] {
			t.memberChanged(m)
		}
	}
}

// memberChanged invalidates what depends on a member, which may have left. It ignores nil.
func (t *Tally) memberChanged(m *memberState) {
	if m == nil {
		return
	}
	name := m.node.Name
	present := t.members[name] == m
	for _, s := range t.selections {
		if present && s.selector.Matches(&m.node) {
			s.members[m] = true
			s.changes++
		} else if s.members[m] {
			delete(s.members, m)
			s.changes++
		}
	}
	for _, a := range t.apps {
		switch e := a.entries[name]; {
		case e == nil:
			continue
		case !present:
			a.serving -= e.serves
			delete(a.entries, name)
		case e.serves != 0 && e.addr != m.node.Addr:
			a.sumServing(e, m.node.Addr)
		}
		a.version = 0
	}
}

func (t *Tally) selectionOf(text string) *selection {
	s := t.selections[text]
	if s != nil {
		return s
	}
	s = &selection{members: map[*memberState]bool{}}
	if sel, err := starling.StoredSelector(text); err == nil { // as in aim, an invalid one matches nothing
		s.selector = starling.AnyOf{sel}
	}
	for i := range t.nodes {
		if n := &t.nodes[i]; s.selector.Matches(n) {
			s.members[t.members[n.Name]] = true
		}
	}
	t.selections[text] = s
	return s
}

// dropUnusedSelections bounds the selections by the number of apps.
func (t *Tally) dropUnusedSelections() {
	if len(t.selections) <= 2*len(t.apps) {
		return
	}
	used := map[*selection]bool{}
	for _, a := range t.apps {
		for _, s := range a.selections {
			used[s] = true
		}
	}
	maps.DeleteFunc(t.selections, func(_ string, s *selection) bool { return !used[s] })
}

// involve finds the members that matter to an app's goal, sorted by name.
func (t *Tally) involve(a *appTally) {
	selectors := make(map[*memberState]uint8, len(a.entries))
	for name := range a.entries {
		selectors[t.members[name]] = 0
	}
	a.selections, a.involved = a.selections[:0], a.involved[:0]
	for i, text := range append([]string{a.goal.Deploy.Targets}, a.goal.Former...) {
		s := t.selectionOf(text)
		a.selections = append(a.selections, s)
		for m := range s.members {
			selectors[m] |= uint8(oneIf(i < rpc.MaxSelectors) << i)
		}
	}
	for m, bits := range selectors {
		a.involved = append(a.involved, involved{m, bits})
	}
	slices.SortFunc(a.involved, func(x, y involved) int { return strings.Compare(x.node.Name, y.node.Name) })
}

// membership returns a number that grows when any member changes that the app's targets match. It is never zero.
func (t *Tally) membership(a *appTally) uint64 {
	sum := 1 + t.version
	for _, s := range a.selections {
		sum += s.changes
	}
	return sum
}
