package cell

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/nodeindex"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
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

// SetMembers records the present members, sorted by name, and forgets those that left. Dead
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
		was := *m
		if *m = now; !sameLabels(&was.node, &n) {
			t.match(m)
		} else if was.slot == m.slot && was.delivery == m.delivery && was.node.Alive == n.Alive && was.node.Addr == n.Addr {
			continue
		}
		t.memberChanged(m)
	}
	for _, m := range left {
		t.forget(m)
	}
	maps.DeleteFunc(t.silences, func(name string, _ silence) bool { return t.members[name] == nil || !t.members[name].node.Alive })
	if zoneless := slices.ContainsFunc(nodes, func(n starling.Node) bool { return n.Alive && n.Zone == "" }); zoneless != t.zoneless {
		t.zoneless = zoneless
		t.version++
	}
	t.nodes, t.index = nodes, nil
}

// SetDraining records the machines that are being drained, which no goal targets.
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

// sameLabels reports whether every selector treats two nodes of a region alike.
func sameLabels(a, b *starling.Node) bool {
	return a.Name == b.Name && a.Zone == b.Zone && a.Rack == b.Rack && maps.Equal(a.Tags, b.Tags)
}

// match tests every selector against a member that is new, or has other labels.
func (t *Tally) match(m *memberState) {
	t.unmatch(m)
	for _, s := range t.selections {
		if s.selector.Matches(&m.node) {
			s.members[m], t.matched[m] = true, append(t.matched[m], s)
		}
	}
}

func (t *Tally) unmatch(m *memberState) {
	for _, s := range t.matched[m] {
		delete(s.members, m)
		s.changes++
	}
	delete(t.matched, m)
}

// memberChanged invalidates the counts that depend on a member. It ignores nil.
func (t *Tally) memberChanged(m *memberState) {
	if m == nil {
		return
	}
	t.memberChanges++
	for _, s := range t.matched[m] {
		s.changes++
	}
	for app := range t.reportedBy[m.node.Name] {
		a := t.apps[app]
		if e := a.entries[m.node.Name]; e.serves != 0 && e.addr != m.node.Addr {
			a.sumServing(e, m.node.Addr)
		}
		a.version = 0
	}
}

// forget removes a member that has left.
func (t *Tally) forget(m *memberState) {
	name := m.node.Name
	t.memberChanges++
	t.unmatch(m)
	delete(t.members, name)
	delete(t.reportedBy, name)
	for _, a := range t.apps {
		if e := a.entries[name]; e != nil {
			a.serving, a.version = a.serving-e.serves, 0
			delete(a.entries, name)
		}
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
	if t.index == nil {
		t.index = nodeindex.New(len(t.nodes), func(i int) *starling.Node { return &t.nodes[i] })
	}
	for _, i := range t.index.Select(s.selector) {
		m := t.members[t.nodes[i].Name]
		s.members[m], t.matched[m] = true, append(t.matched[m], s)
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
	for m, list := range t.matched {
		t.matched[m] = slices.DeleteFunc(list, func(s *selection) bool { return !used[s] })
	}
}

// involve finds the members that an app's present or former targets match, or that have reported on it, sorted by name.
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

// aimAt records that a machine is counted for the current goal.
func (a *appTally) aimAt(n *starling.Node, due bool) target {
	e := a.entry(n.Name)
	e.aimed = a.goal
	return target{entry: e, due: due}
}

// mergeTraffic merges the request counts of the live targets, whichever generation they report on.
func (a *appTally) mergeTraffic(now time.Time) *starling.TrafficReport {
	reports := map[string]*starling.TrafficReport{}
	for _, m := range a.targets {
		if r := m.entry.report.Traffic; r != nil {
			reports[m.entry.node] = r
		}
	}
	return a.traffic.Merge(reports, a.goal.Deployment, now)
}
