package cells

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	arriveWithin      = 30 * time.Second // that a machine which is new in its cell is awaited there
	SpeakWithin       = 30 * time.Second // from a cell's last report: gossip finds a dead speaker in 15 s, and another speaks
	recountLargeAfter = 500 * time.Millisecond
	recountMachines   = 2000
)

// Count returns the merged state of the machines in cells that a goal selects. With many
// machines it may be up to recountLargeAfter old, but not once the last cell is through.
func (b *Board) Count(g *starling.Goal, now time.Time) rpc.CellApp {
	return b.count(g, 0, now)
}

// CountForDeployment is Count, except that suspected machines remain targets for a grace period.
func (b *Board) CountForDeployment(g *starling.Goal, now time.Time) rpc.CellApp {
	return b.count(g, suspectGrace(g), now)
}

func (b *Board) count(g *starling.Goal, grace time.Duration, now time.Time) rpc.CellApp {
	b.mu.Lock()
	defer b.mu.Unlock()
	t, change := b.tallies[countKey{g.App, grace}], b.change+b.reported.of(g.App)
	if t != nil && t.generation == g.Generation && t.revision == g.Revision {
		due := t.change != change || !t.until.IsZero() && !now.Before(t.until)
		tooSoon := due && len(b.cells) > 1 && now.Sub(t.countedAt) < recountLargeAfter && !b.small()
		if !due || tooSoon && (t.through || !b.through(g)) {
			return t.merged
		}
	}
	t = &regionTally{generation: g.Generation, revision: g.Revision, change: change, countedAt: now, through: b.through(g)}
	sel, err := starling.StoredSelector(g.Deploy.Placement())
	if err != nil { // no program ever accepted it; machines leave what runs alone
		return rpc.CellApp{}
	}
	for _, c := range b.cells {
		n := c.count(g, sel, grace, now)
		t.merged = cell.AddApps(t.merged, n.merged)
		if !n.until.IsZero() && (t.until.IsZero() || n.until.Before(t.until)) {
			t.until = n.until
		}
	}
	t.merged.Traffic = b.mergeTraffic(g, now)
	b.tallies[countKey{g.App, grace}] = t
	return t.merged
}

// through reports whether every cell says that it has done all that a goal asks for so far. It merges nothing, and
// ends at the first that has not.
func (b *Board) through(g *starling.Goal) bool {
	for _, c := range b.cells {
		for _, e := range c.accepted {
			a := e.on(g)
			if a == nil || a.Revision < g.Revision || a.Counts.Staged+a.Counts.Failed < a.Counts.Target || !a.Counts.Settled() {
				return false
			}
		}
	}
	return true
}

// small reports whether counting all again costs nothing.
func (b *Board) small() bool {
	n := 0
	for _, c := range b.cells {
		n += c.cell.Machines
	}
	return n < recountMachines
}

// count returns what the cell adds to the state of a goal.
func (c *cellState) count(g *starling.Goal, sel starling.Selector, grace time.Duration, now time.Time) *cellCount {
	n, change := c.counts[countKey{g.App, grace}], c.change+c.reported.of(g.App)
	ofGoal := n != nil && n.generation == g.Generation && n.revision == g.Revision
	if ofGoal && n.change == change && (n.until.IsZero() || now.Before(n.until)) {
		return n
	}
	previous := n
	if n != nil && n.generation != g.Generation {
		previous = nil
	}
	n = &cellCount{generation: g.Generation, revision: g.Revision, change: change}
	for _, e := range c.accepted {
		part := e.on(g)
		if part == nil || part.Revision < g.Revision || e.outdated {
			part = c.behind(e.Alive, part, g, sel)
		}
		said := *part
		nameRegion(&said.Counts, c.region)
		n.merged = cell.AddApps(n.merged, said)
	}
	c.missing(n, previous, g, sel, grace, now)
	c.counts[countKey{g.App, grace}] = n
	return n
}

// on returns the report on a goal's generation, nil if there is none.
func (e *cellEntry) on(g *starling.Goal) *rpc.CellApp {
	if a := e.app(g.App); a != nil && a.Generation == g.Generation {
		return a
	}
	return nil
}

// behind makes a report on a goal that a part of the cell has not heard of yet, or only in
// an older revision: its machines are targets, and due as the goal says, and have got as
// far as was reported. So a region's report is always on the goal's present revision, and a
// cell that lags behind holds up nothing but itself. It also corrects a report that was counted by an older roster.
func (c *cellState) behind(alive starling.Slots, part *rpc.CellApp, g *starling.Goal, sel starling.Selector) *rpc.CellApp {
	out := rpc.CellApp{}
	if part != nil {
		out = *part
	}
	var all, newcomers starling.Counts
	former, submitted := g.FormerTargets(), g.Deadline.Add(-g.Deploy.Deadline.D())
	for slot, m := range c.selectedBy(g, sel) {
		if alive.Has(slot) {
			c.expect(&all, m, g, sel, former)
			if m.Ephemeral() && m.EnrolledAt.After(submitted) {
				c.expect(&newcomers, m, g, sel, former)
			}
		}
	}
	n := &out.Counts
	if part == nil || part.Revision == g.Revision { // leave out the newcomers that the cell left out, or a changing roster would never settle
		uncounted := min(newcomers.Target, max(0, all.Target-n.Target))
		all.Target, all.Due = all.Target-uncounted, all.Due-min(uncounted, newcomers.Due)
	}
	if gone := n.Target - all.Target; gone > 0 { // since the report; they may be the very ones that had got furthest
		n.Failed = max(0, n.Failed-max(0, gone-n.Staged))
		n.Staged, n.Healthy = max(0, n.Staged-gone), max(0, n.Healthy-gone)
	}
	if gone := n.Leaving.Target - all.Leaving.Target; gone > 0 {
		n.Leaving.Stopped = max(0, n.Leaving.Stopped-gone)
	}
	n.Target, n.Leaving.Target, n.Joining = all.Target, all.Leaving.Target, all.Joining
	n.Due = all.Due + n.Failed // which of them were due is not known: more is awaited than need be, for a moment
	n.Leaving.Due = all.Leaving.Due + n.Leaving.Failed
	return &out
}

// expect adds a machine of which nothing is known but that it is there.
func (c *cellState) expect(n *starling.Counts, m *starling.Machine, g *starling.Goal, sel starling.Selector, former starling.AnyOf) {
	due, target := 0, c.targets(m, sel)
	if c.due(m, g, !target) {
		due = 1
	}
	switch {
	case target:
		n.Target++
		n.Due += due
		if len(former) > 0 && !c.targets(m, former) {
			n.Joining++
		}
	case c.targets(m, former):
		n.Leaving.Target++
		n.Leaving.Due += due
	}
}

// missing adds the machines that no report shows. Some are awaited for a while, the others are absent.
func (c *cellState) missing(n, previous *cellCount, g *starling.Goal, sel starling.Selector, grace time.Duration, now time.Time) {
	former := g.FormerTargets()
	submitted := g.Deadline.Add(-g.Deploy.Deadline.D())
	var absent []starling.MachineName
	var awaited starling.Counts
	for slot, m := range c.irregularOf(append(starling.AnyOf{sel}, former...)) {
		switch {
		case !m.Cordoned:
		case c.mayRun(m, starling.AnyOf{sel}), c.mayRun(m, former) && c.alive.Has(slot):
			n.merged.Counts.Cordoned++
		case c.mayRun(m, former):
			n.merged.Counts.AbsentLeaving++
		}
		if c.alive.Has(slot) || !c.targets(m, sel) && !c.targets(m, former) {
			continue
		}
		if m.Ephemeral() && (c.announcedLeave(slot) || m.EnrolledAt.After(submitted)) {
			continue // it has shut down, or is newer than the deployment and counts only while it is seen
		}
		var part starling.Counts
		until := c.awaitedUntil(slot)
		if end := c.lostAt[slot].Add(grace); grace > 0 && now.Before(end) {
			until = end
			c.addLastKnown(&part, m, g)
		}
		if !now.Before(until) {
			if c.targets(m, sel) {
				n.merged.Counts.Absent++
				absent = append(absent, starling.MachineName{Node: m.Name, Region: c.region})
			} else {
				n.merged.Counts.AbsentLeaving++
			}
			c.addMissing(n, previous, m, g, &part)
			continue
		}
		c.expect(&part, m, g, sel, former)
		c.addMissing(n, previous, m, g, &part)
		awaited = awaited.Add(part)
		if n.until.IsZero() || until.Before(n.until) {
			n.until = until
		}
	}
	n.merged.Counts = n.merged.Counts.Add(awaited)
	n.merged.Counts.AbsentSamples = starling.FirstAbsent(absent)
}

// awaitedUntil returns until when a machine that no report shows is awaited: one that has just
// come to the cell, and one of a cell that has fallen silent as a whole. That says nothing of its machines: the
// speaker may have died, and it takes gossip a while to find that out. If they counted as absent at once, a deployment
// could end without them, when a cell is split in the middle of it for example.
func (c *cellState) awaitedUntil(slot int) (until time.Time) {
	if came := c.came[slot]; !came.IsZero() {
		until = came.Add(arriveWithin)
	}
	if spoke := c.heardAt.Add(SpeakWithin); len(c.accepted) == 0 && c.seen.Has(slot) && spoke.After(until) {
		until = spoke
	}
	return until
}

// targets reports whether goals with a selector are for a machine.
func (c *cellState) targets(m *starling.Machine, sel interface{ Matches(*starling.Node) bool }) bool {
	if m.Standing != starling.StandingActive {
		return false
	}
	n := c.node(m)
	return sel.Matches(&n)
}

func (c *cellState) node(m *starling.Machine) starling.Node { return m.Node(c.region) }

func (c *cellState) due(m *starling.Machine, g *starling.Goal, leaving bool) bool {
	return g.Stage.AtLeast(starling.StageActivate) && g.Selects(new(c.node(m)), leaving)
}

// nameRegion says of all machines that counts name where they are.
func nameRegion(c *starling.Counts, region string) {
	c.Samples, c.Distrusted, c.Slowest = slices.Clone(c.Samples), slices.Clone(c.Distrusted), slices.Clone(c.Slowest)
	for i := range c.Samples {
		c.Samples[i].Region = region
	}
	for i := range c.Distrusted {
		c.Distrusted[i].Region = region
	}
	for i := range c.Slowest {
		c.Slowest[i].Region = region
	}
}

// sameMembers reports whether two reports say the same about who is there.
func sameMembers(a, b *rpc.CellReport) bool {
	return a.Version == b.Version && slices.Equal(a.Alive, b.Alive) && slices.Equal(a.Left, b.Left)
}
