package cells

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/goaldiff"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/rollout/traffic"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/stalls"
)

const maxReportsPerCell = 8 // relays that a cell is heard from at one time

// Board holds what the cells of the region report of themselves, and counts machines
// by it and by the roster. It lives in the leader's memory, for one term.
type Board struct {
	region string
	since  time.Time // of the term

	mu       sync.Mutex
	primed   bool // the roster has been looked at once
	turn     int  // of the cells, whose members are read again
	draining []*starling.Machine
	goals    goaldiff.Tracker
	cells    map[string]*cellState
	roster   uint64 // grows with the cells and their members
	change   uint64 // grows with that, and with any change of the accepted reports that may concern all apps
	reported appChanges
	liveness uint64               // grows when machines appear in reports or disappear
	pools    map[string]poolCache // by app
	tallies  map[countKey]*regionTally
	traffic  map[string]*traffic.Merger // by app
	heard    int                        // reports taken in this term

	unreachable map[string]time.Time   // by machine: when it last said that its peers cannot reach it
	unreported  map[string]time.Time   // by app: see rpc.RegionInventory.UnreportedSince
	restores    map[string]restoreSeen // by app
}

// cellState is one cell as the leader sees it.
type cellState struct {
	region   string
	cell     *starling.Cell
	machines []*starling.Machine // by slot; nil: there is none
	came     []time.Time         // when each was first seen there; zero: at the beginning of the term
	vacated  map[int]uint64      // by slot: the version of the roster by which its last machine had left it
	lostAt   map[int]time.Time   // by slot: since when reports no longer show a machine that did not announce its shutdown
	unseenAt map[int]time.Time   // by slot: when reports last stopped showing its machine
	absence  absence

	reports  map[string]*cellEntry // by relay; maxReportsPerCell at most
	heardAt  time.Time             // of the last report; zero: none in this term
	accepted []*cellEntry          // that count, disjoint
	alive    starling.Slots        // of all that count
	seen     starling.Slots        // the same when there were any last
	change   uint64                // grows with all of this, except for changes of single apps
	reported appChanges
	counts   map[countKey]*cellCount
	index    slotIndex
}

// cellEntry is the last report of one relay.
type cellEntry struct {
	rpc.CellReport
	at time.Time
	// outdated: the report counts machines that have since left the roster. Their slots are cleared in Alive.
	outdated bool

	unhealthy map[string]bool // those of Apps with unhealthy or failed machines, or failed requests
}

// countKey names a cached count.
type countKey struct {
	app   string
	grace time.Duration // for which suspected machines remain targets
}

// cellCount is what a cell adds to the state of a goal.
type cellCount struct {
	generation starling.Generation
	revision   uint64
	change     uint64    // of the cell
	until      time.Time // before this a machine is awaited that will be absent then; zero: none
	merged     rpc.CellApp

	missing, lostAfterStart starling.Slots // see addMissing
}

// regionTally is the sum over all cells for one revision of a goal.
type regionTally struct {
	generation starling.Generation
	revision   uint64
	change     uint64
	countedAt  time.Time
	through    bool      // every cell was, then
	until      time.Time // as cellCount's, the earliest
	merged     rpc.CellApp
}

// NewBoard returns an empty board for a term that began at since.
func NewBoard(region string, since time.Time) *Board {
	return &Board{
		region: region, since: since, reported: appChanges{}, cells: map[string]*cellState{}, tallies: map[countKey]*regionTally{}, traffic: map[string]*traffic.Merger{},
		pools: map[string]poolCache{}, unreachable: map[string]time.Time{}, unreported: map[string]time.Time{}, restores: map[string]restoreSeen{},
	}
}

// Refresh takes in who belongs to which cell, forgets what has fallen silent, and drops the
// counts of goals that are gone. It tells whether the roster has changed.
func (b *Board) Refresh(v raftfsm.View, goals []*starling.Goal, now time.Time) (changed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	here := map[string]bool{}
	roster := b.roster
	cells := v.Cells()
	stale := b.restanding(v)
	if len(cells) > 0 { // what a machine says of itself changes without its cell: one after the other is read again
		b.turn = (b.turn + 1) % len(cells)
		stale[cells[b.turn].Name] = true
	}
	for _, c := range cells {
		here[c.Name] = true
		b.accept(b.refresh(v, c, now, stale[c.Name]), now, false) // some reports may be late by now, or silent
	}
	for name := range b.cells {
		if !here[name] {
			delete(b.cells, name)
			b.change++
			b.roster++
		}
	}
	b.primed = true
	b.keepApps(goals)
	return b.roster != roster
}

func (b *Board) keepApps(goals []*starling.Goal) {
	_, removed := b.goals.Next(goals)
	if len(removed) == 0 {
		return
	}
	have := make(map[string]bool, len(goals))
	for _, g := range goals {
		have[g.App] = true
	}
	gone := func(app string) bool { return !have[app] }
	maps.DeleteFunc(b.pools, func(app string, _ poolCache) bool { return gone(app) })
	maps.DeleteFunc(b.traffic, func(app string, _ *traffic.Merger) bool { return gone(app) })
	maps.DeleteFunc(b.tallies, func(k countKey, _ *regionTally) bool { return gone(k.app) })
	maps.DeleteFunc(b.unreported, func(app string, _ time.Time) bool { return gone(app) })
	maps.DeleteFunc(b.restores, func(app string, _ restoreSeen) bool { return gone(app) })
	maps.DeleteFunc(b.reported, func(app string, _ uint64) bool { return gone(app) })
	for _, c := range b.cells {
		maps.DeleteFunc(c.reported, func(app string, _ uint64) bool { return gone(app) })
		maps.DeleteFunc(c.counts, func(k countKey, _ *cellCount) bool { return gone(k.app) })
	}
}

// restanding returns the cells of machines that began or ceased to be drained.
func (b *Board) restanding(v raftfsm.View) map[string]bool {
	stale := map[string]bool{}
	draining := v.MachinesIn(starling.StandingDraining)
	if slices.Equal(draining, b.draining) {
		return stale
	}
	here := make(map[*starling.Machine]bool, len(draining))
	for _, m := range draining {
		here[m] = true
	}
	for _, m := range b.draining {
		if !here[m] {
			stale[m.Cell] = true
		}
		delete(here, m)
	}
	for m := range here {
		stale[m.Cell] = true
	}
	b.draining = draining
	return stale
}

// refresh takes in a cell's record and members if it is not that which is known, or if
// they may have changed without it.
func (b *Board) refresh(v raftfsm.View, record *starling.Cell, now time.Time, stale bool) *cellState {
	c := b.cells[record.Name]
	if c == nil {
		c = &cellState{region: b.region, reported: appChanges{}, reports: map[string]*cellEntry{}, counts: map[countKey]*cellCount{}}
		c.vacated, c.lostAt, c.unseenAt = map[int]uint64{}, map[int]time.Time{}, map[int]time.Time{}
		b.cells[record.Name] = c
	} else if c.cell == record && !stale || c.cell.Version > record.Version { // who asks may have looked at the state a while ago
		return c
	}
	old, came, was := c.machines, c.came, c.cell
	c.cell, c.machines, c.came = record, nil, nil
	for m := range v.MachinesOf(record.Name) {
		if m.Slot < 0 || m.Slot >= starling.MaxCellMachines {
			continue
		}
		for len(c.machines) <= m.Slot {
			c.machines, c.came = append(c.machines, nil), append(c.came, time.Time{})
		}
		c.machines[m.Slot] = m
		switch {
		case m.Slot < len(old) && old[m.Slot] != nil && sameInstance(old[m.Slot], m):
			c.came[m.Slot] = came[m.Slot]
		case b.primed:
			c.came[m.Slot] = now
		}
	}
	if was == record && slices.Equal(old, c.machines) {
		return c
	}
	c.index = slotIndex{}
	c.noteDepartures(old)
	c.change++
	b.change++
	b.roster++
	return c
}

// Stalled moves on what was heard before a stall of the leader that ends now.
func (b *Board) Stalled(now time.Time, took time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.since = stalls.Shift(b.since, now, took)
	for _, c := range b.cells {
		c.heardAt = stalls.Shift(c.heardAt, now, took)
		for i := range c.came {
			c.came[i] = stalls.Shift(c.came[i], now, took)
		}
		for slot, at := range c.lostAt {
			c.lostAt[slot] = stalls.Shift(at, now, took)
		}
		c.absence.stalled(now, took)
		for _, e := range c.reports {
			e.at = stalls.Shift(e.at, now, took)
		}
	}
}

// Receipt is what becomes of a cell's report.
type Receipt struct {
	Seeds []string // members of parts of the cell that the relay does not see
	Whole bool     // the report builds on one that is not known: it is to be said again
	News  bool     // it may lead to decisions
}

// Record takes a relay's word on its cell. ErrFenced: the relay does not belong to it.
func (b *Board) Record(v raftfsm.View, r rpc.CellReport, now time.Time) (Receipt, error) {
	if err := checkCellReport(&r, b.region); err != nil {
		return Receipt{}, err
	}
	m, ok := v.Machine(r.Relay.Name)
	record, there := v.Cell(r.Cell)
	if !ok || !there || m.Cell != r.Cell || m.Standing == starling.StandingRevoked {
		return Receipt{}, fmt.Errorf("machine %.80q is not in cell %.80q and must register again: %w", r.Relay.Name, r.Cell, starling.ErrFenced)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.heard++
	c := b.refresh(v, record, now, false)
	old := c.reports[r.Relay.Name]
	var before *rpc.CellReport
	if old != nil {
		before = &old.CellReport
	}
	changed, unhealthy := old.changedApps(&r), unhealthyAfter(old, &r)
	if r, ok = cell.Whole(before, r); !ok {
		return Receipt{Whole: true}, nil
	}
	if old == nil && len(c.reports) >= maxReportsPerCell {
		c.forgetOldest()
	}
	entry := &cellEntry{CellReport: r, at: now, unhealthy: unhealthy}
	c.excludeDeparted(entry)
	c.reports[r.Relay.Name] = entry
	c.heardAt = now
	otherMembers := old == nil || !sameMembers(&old.CellReport, &entry.CellReport)
	out := Receipt{News: otherMembers || len(changed) > 0}
	b.reported.note(changed)
	c.reported.note(changed)
	b.accept(c, now, otherMembers)
	for _, e := range c.reports {
		apart := e.Relay.Name != r.Relay.Name && e.Gossip != "" && !r.Alive.Has(c.slotOf(e.Relay.Name))
		if apart && len(out.Seeds) < rpc.MaxTicketSeeds {
			out.Seeds = append(out.Seeds, e.Gossip)
		}
	}
	slices.Sort(out.Seeds)
	return out, nil
}

func (c *cellState) forgetOldest() {
	oldest := slices.MinFunc(slices.Collect(maps.Values(c.reports)), func(x, y *cellEntry) int {
		return cmp.Or(x.at.Compare(y.at), cmp.Compare(x.Relay.Name, y.Relay.Name))
	})
	delete(c.reports, oldest.Relay.Name)
}

// slotOf returns a member's slot, -1 if it is none.
func (c *cellState) slotOf(name string) int {
	return slices.IndexFunc(c.machines, func(m *starling.Machine) bool { return m != nil && m.Name == name })
}

// accept chooses the reports that count: that of the best speaker, and of others that see
// none of the machines which those before them saw. news: one of them shows other members.
func (b *Board) accept(c *cellState, now time.Time, news bool) {
	var said []cell.Said
	for name, e := range c.reports {
		if now.Sub(e.at) >= rpc.CellSilentAfter {
			delete(c.reports, name)
			continue
		}
		said = append(said, cell.Said{Relay: name, Alive: e.Alive, At: e.at, Isolated: e.Isolated})
	}
	var accepted []*cellEntry
	for _, i := range cell.Merge(c.cell.Name, said, now) {
		accepted = append(accepted, c.reports[said[i].Relay])
	}
	sameRelay := func(x, y *cellEntry) bool { return x.Relay.Name == y.Relay.Name }
	if !news && slices.EqualFunc(accepted, c.accepted, sameRelay) {
		c.accepted = accepted
		c.arrived()
		return
	}
	wasAlive := c.alive
	c.accepted, c.alive = accepted, nil
	for _, e := range accepted {
		c.alive = c.alive.Union(e.Alive)
	}
	if len(accepted) > 0 {
		c.seen = c.alive
	}
	if !slices.Equal(wasAlive, c.alive) {
		b.liveness++
		c.index.irregular = nil
		c.noteUnseen(wasAlive)
	}
	c.noteSuspects(wasAlive, now)
	c.arrived()
	c.change++
	b.change++
}

// arrived notes who has been seen in the cell: once it is not any more, it is not awaited.
func (c *cellState) arrived() {
	for slot := range c.came {
		if c.alive.Has(slot) {
			c.came[slot] = time.Time{}
		}
	}
}

// Known reports whether every cell has spoken that was there when the term began, or has
// had the time to. Before that, a new leader would report a region without machines.
func (b *Board) Known(now time.Time) bool { return b.KnownWithin(now, rpc.CellSilentAfter) }

// KnownWithin is Known with another limit on the wait for cells.
func (b *Board) KnownWithin(now time.Time, patience time.Duration) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.primed {
		return false
	}
	if now.Sub(b.since) > patience {
		return true
	}
	for _, c := range b.cells {
		if c.heardAt.IsZero() && c.inherited() {
			return false
		}
	}
	return true
}

// inherited reports whether any member was there when the term began.
func (c *cellState) inherited() bool {
	for i, m := range c.machines {
		if m != nil && c.came[i].IsZero() {
			return true
		}
	}
	return false
}

// Speakers lists the gossip addresses of those who speak for a machine's cell, but for itself.
func (b *Board) Speakers(m *starling.Machine) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	var out []string
	if c := b.cells[m.Cell]; c != nil {
		for _, e := range c.accepted {
			if e.Relay.Name != m.Name && e.Gossip != "" {
				out = append(out, e.Gossip)
			}
		}
	}
	return out
}

// RelaysFor lists those who report for a machine's cell, those first who see it. Speakers whose reports
// do not count come last: the one that counts may be behind NAT, where a server cannot ask it.
func (b *Board) RelaysFor(m *starling.Machine, now time.Time) []starling.Node {
	b.mu.Lock()
	defer b.mu.Unlock()
	var near, far []starling.Node
	if c := b.cells[m.Cell]; c != nil {
		for _, e := range c.accepted {
			switch {
			case now.Sub(e.at) > rpc.CellSilentAfter:
			case e.Alive.Has(m.Slot):
				near = append(near, e.Relay)
			default:
				far = append(far, e.Relay)
			}
		}
		for _, name := range slices.Sorted(maps.Keys(c.reports)) {
			if e := c.reports[name]; !slices.Contains(c.accepted, e) && now.Sub(e.at) <= rpc.CellSilentAfter {
				far = append(far, e.Relay)
			}
		}
	}
	return append(near, far...)
}

// RelaysOf lists those whose reports on a cell count.
func (b *Board) RelaysOf(cell string, now time.Time) (relays []starling.Node) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if c := b.cells[cell]; c != nil {
		for _, e := range c.accepted {
			if now.Sub(e.at) <= rpc.CellSilentAfter {
				relays = append(relays, e.Relay)
			}
		}
	}
	return relays
}
