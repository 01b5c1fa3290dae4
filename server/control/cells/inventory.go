package cells

import (
	"cmp"
	"maps"
	"math/bits"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// inventoryScope says which machines count for an app even if they are not known to run it.
type inventoryScope struct {
	goal    *starling.Goal
	targets starling.AnyOf // of the wanted release
	bit     uint8          // stands for them in cells' reports on the goal; 0: none does
	former  starling.AnyOf // machines that may not have stopped the app yet
	earlier []earlierTargets
}

func inventoryScopeOf(g *starling.Goal, wanted *starling.Release) *inventoryScope {
	s := &inventoryScope{goal: g, former: g.FormerTargets()}
	if wanted == nil {
		return s
	}
	targets := wanted.Deploy.Placement()
	if sel, err := starling.StoredSelector(targets); err == nil { // validated at submission
		s.targets = starling.AnyOf{sel}
	}
	if i := slices.Index(append([]string{g.Deploy.Placement()}, g.Former...), targets); i >= 0 && i < rpc.MaxSelectors {
		s.bit = 1 << i
	}
	return s
}

// Inventory returns what the region's machines run of one app. Accepted reports cover disjoint sets of machines, and
// the roster supplies the rest, so no machine counts twice. wanted is the release that they should run, or nil.
func (b *Board) Inventory(v raftfsm.View, g *starling.Goal, wanted *starling.Release, now time.Time) *rpc.RegionInventory {
	s, inv := inventoryScopeOf(g, wanted), &rpc.RegionInventory{Generation: g.Generation}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.restores[g.App] = noteRestore(v, g, b.restores, now)
	for _, name := range slices.Sorted(maps.Keys(b.cells)) {
		c := b.cells[name]
		unseen := slices.ContainsFunc(c.irregularSlots(), c.unseen)
		if unseen && s.earlier == nil {
			s.earlier = append(earlierTargetsOf(v, g.App), earlierTargets{selector: starling.AnyOf{{}}, until: b.restores[g.App].at})
		}
		for _, e := range c.accepted {
			inv.Groups = append(inv.Groups, c.liveGroups(e, s)...)
		}
		if unseen {
			c.addAbsent(inv, s, b.since)
		}
	}
	if inv.Groups = rpc.MergeRunGroups(inv.Groups); slices.ContainsFunc(inv.Groups, unidentified) {
		inv.UnreportedSince = cmp.Or(b.unreported[g.App], now.UTC())
	}
	b.unreported[g.App] = inv.UnreportedSince
	return inv
}

// unidentified reports whether it is not known which release some live machines run.
func unidentified(g rpc.RunGroup) bool {
	return g.Reason != starling.CensusAbsent && g.Deployment == "" && (MeansUnknown(g.Reason) || !g.Artifact.IsZero())
}

// MeansUnknown reports whether it is not known what machines with this reason run.
func MeansUnknown(r starling.CensusReason) bool {
	return r == starling.CensusAbsent || r == starling.CensusUnreported || r == starling.CensusTruncated
}

// app returns the report on an app, whatever its generation, or nil.
func (e *cellEntry) app(name string) *rpc.CellApp {
	if i, ok := cell.FindApp(e.Apps, name); ok {
		return &e.Apps[i]
	}
	return nil
}

// liveGroups returns what the machines of one report run. They are unknown if it does not fit the goal and the roster.
func (c *cellState) liveGroups(e *cellEntry, s *inventoryScope) []rpc.RunGroup {
	part := e.app(s.goal.App)
	current := part != nil && part.Generation == s.goal.Generation
	switch {
	case part == nil || e.outdated || part.Inventory == nil:
	case len(s.targets) == 0, current && s.bit != 0:
		return selectGroups(part.Inventory.Groups, s.bit)
	case len(s.former) == 0: // the cell has an earlier goal, probably with the same targets
		groups, targeted := selectGroups(part.Inventory.Groups, 1), 0
		for i := range groups {
			g := &groups[i]
			targeted += g.Machines * int(g.Selectors)
			if !MeansUnknown(g.Reason) && g.Reason != starling.CensusCordoned {
				g.Reason = starling.CensusBehind
			}
		}
		if targeted == c.countLive(e, s.targets) {
			return groups
		}
	}
	return []rpc.RunGroup{{Reason: starling.CensusUnreported, Machines: c.countLive(e, slices.Concat(s.targets, s.former))}}
}

// selectGroups keeps the machines that the selector with the given bit matches, and all that run something.
func selectGroups(groups []rpc.RunGroup, bit uint8) (out []rpc.RunGroup) {
	for _, g := range groups {
		g.Selectors = min(1, g.Selectors&bit)
		if g.Selectors != 0 || !g.Artifact.IsZero() || g.Reason == starling.CensusTruncated {
			out = append(out, g)
		}
	}
	return out
}

// countLive counts a report's machines that match, according to the roster.
func (c *cellState) countLive(e *cellEntry, sel starling.AnyOf) (n int) {
	if len(sel) == 0 {
		return 0
	}
	for slot, m := range c.machinesAt(c.matching(sel)) {
		if e.Alive.Has(slot) && c.mayRun(m, sel) {
			n++
		}
	}
	return n
}

// mayRun is like targets, but includes cordoned machines, which keep their apps.
func (c *cellState) mayRun(m *starling.Machine, sel starling.AnyOf) bool {
	return (m.Standing == starling.StandingActive || m.Cordoned) && sel.Matches(new(c.node(m)))
}

// unseen reports whether no report covers a machine, unless it is an ephemeral one that has shut down.
func (c *cellState) unseen(slot int) bool {
	return !c.alive.Has(slot) && (!c.machines[slot].Ephemeral() || !c.announcedLeave(slot))
}

// selectors returns those that may match a machine which runs the app.
func (s *inventoryScope) selectors() starling.AnyOf {
	all := slices.Concat(s.targets, s.former)
	for _, e := range s.earlier {
		if !e.until.IsZero() {
			all = append(all, e.selector...)
		}
	}
	return all
}

// addAbsent adds the unseen machines that should run the app, or may still do so.
func (c *cellState) addAbsent(inv *rpc.RegionInventory, s *inventoryScope, termStart time.Time) {
	var running, idle starling.Slots
	for _, e := range c.accepted {
		if part := e.app(s.goal.App); part != nil && part.Inventory != nil {
			running, idle = running.Union(part.Inventory.DeadRunning), idle.Union(part.Inventory.DeadIdle)
		}
	}
	absent := rpc.RunGroup{Reason: starling.CensusAbsent}
	candidates := slices.Clone(running)
	for slot := range c.irregularOf(s.selectors()) {
		candidates.Set(slot)
	}
	for _, slot := range c.irregularSlots() {
		if !candidates.Has(slot) || !c.unseen(slot) {
			continue
		}
		m := c.machines[slot]
		since := cmp.Or(c.came[slot], c.unseenAt[slot], termStart)
		missedStop := slices.ContainsFunc(s.earlier, func(e earlierTargets) bool { // a new leader does not know when it was last seen
			return !e.until.IsZero() && !m.EnrolledAt.After(e.until) && c.unseenAt[slot].Before(e.until.Add(absenceNoticedWithin)) && c.mayRun(m, e.selector)
		})
		if c.mayRun(m, s.targets) || running.Has(slot) || !idle.Has(slot) && (missedStop || c.mayRun(m, s.former)) {
			absent.Machines++
			absent.Example = min(cmp.Or(absent.Example, m.Name), m.Name)
			if inv.AbsentSince.IsZero() || since.Before(inv.AbsentSince) {
				inv.AbsentSince = since.UTC()
			}
		}
	}
	inv.Groups = append(inv.Groups, absent)
}

// noteUnseen records when machines disappeared from the cell's reports.
func (c *cellState) noteUnseen(wasAlive starling.Slots) {
	for slot := range c.machines {
		if wasAlive.Has(slot) && !c.alive.Has(slot) {
			c.unseenAt[slot] = c.heardAt
		}
	}
}

// boundInventory returns a copy of a cell's inventory within the limits.
func boundInventory(in *rpc.Inventory) *rpc.Inventory {
	if in == nil {
		return nil
	}
	out := *in
	boundSlots(&out.DeadRunning, &out.DeadIdle)
	out.Groups = slices.Clone(in.Groups[:min(len(in.Groups), rpc.MaxRunGroups+1<<rpc.MaxSelectors)])
	for i := range out.Groups {
		g := &out.Groups[i]
		g.Machines = max(0, min(g.Machines, starling.MaxCellMachines))
		g.Deployment, g.Example = starling.Clip(g.Deployment, raftfsm.MaxIDBytes), starling.Clip(g.Example, 63)
		g.Reason = starling.CensusReason(starling.Clip(string(g.Reason), 63))
	}
	return &out
}

const maxVersionBytes = 64

// Versions counts the live machines by version. The key "" counts those for which the machine or its speaker reports
// no version.
func (b *Board) Versions() map[string]int {
	b.mu.Lock()
	defer b.mu.Unlock()
	counts := map[string]int{}
	for _, c := range b.cells {
		for _, e := range c.accepted {
			rest := 0
			for _, slots := range e.Alive {
				rest += bits.OnesCount8(slots)
			}
			for version, n := range e.Versions {
				if n = min(n, rest); n > 0 {
					counts[starling.Clip(version, maxVersionBytes)] += n
					rest -= n
				}
			}
			if rest > 0 {
				counts[""] += rest
			}
		}
	}
	return counts
}

// RunGroups lists what the machines of each cell report that they run of an app, ordered by cell.
func (b *Board) RunGroups(app string) (groups []rpc.RunGroup) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(b.cells)) {
		for _, e := range b.cells[name].accepted {
			if part := e.app(app); part != nil && part.Inventory != nil {
				groups = append(groups, part.Inventory.Groups...)
			}
		}
	}
	return groups
}
