package cells

import (
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/internal/stalls"
)

const (
	// leaveGrace lets an agent restart without its ephemeral machine being removed.
	leaveGrace = 30 * time.Second
	// partitionHold is how long ephemeral machines are kept when most of their cell has disappeared.
	partitionHold = 24 * time.Hour
	// peakWindow is how long a cell's largest size is remembered, so that the last machines of a shrinking cell are not taken for most of it.
	peakWindow = 2 * time.Minute
	// unreachableFor is how long a machine's report that peers cannot reach it holds. It repeats it every 15 to 45 s.
	unreachableFor = 2 * time.Minute
)

// absence tracks the ephemeral machines of a cell that are not seen.
type absence struct {
	machines map[starling.Digest]absentMachine // by key
	leaving  map[string]departure              // by name: those that told the leader
	peak     int                               // the cell's recent size
	peakAt   time.Time
}

type absentMachine struct {
	since       time.Time
	cellSize    int       // the peak at that time
	partitionAt time.Time // when it last looked cut off
}

type departure struct {
	key starling.Digest
	at  time.Time
}

func (a *absence) stalled(now time.Time, took time.Duration) {
	for key, m := range a.machines {
		m.since, m.partitionAt = stalls.Shift(m.since, now, took), stalls.Shift(m.partitionAt, now, took)
		a.machines[key] = m
	}
}

// announcedLeave reports whether the machine in a slot told the leader or its cell that it was stopping.
func (c *cellState) announcedLeave(slot int) bool {
	m := c.machines[slot]
	if d, ok := c.absence.leaving[m.Name]; ok && d.key == m.Key {
		return true
	}
	return slices.ContainsFunc(c.accepted, func(e *cellEntry) bool { return e.Left.Has(slot) && c.sameMachine(e, slot) })
}

// Leaving records that an ephemeral machine's agent is stopping.
func (b *Board) Leaving(m *starling.Machine, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.unreachable, m.Name)
	if c := b.cells[m.Cell]; c != nil {
		if c.absence.leaving == nil {
			c.absence.leaving = map[string]departure{}
		}
		c.absence.leaving[m.Name] = departure{m.Key, now}
		c.change++
		b.change++
	}
}

// Registered records that a machine is running, and whether it says that its peers cannot reach it.
func (b *Board) Registered(name string, unreachable bool, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.cells {
		delete(c.absence.leaving, name)
	}
	if unreachable {
		b.unreachable[name] = now
	} else {
		delete(b.unreachable, name)
	}
}

// lost counts the machines that disappeared without announcing it.
func (c *cellState) lost() (n int) {
	for slot, m := range c.machines {
		if m != nil && !c.alive.Has(slot) && !c.announcedLeave(slot) {
			n++
		}
	}
	return n
}

// looksPartitioned reports whether most of a cell, and at least two machines, are lost. Servers cannot tell that from a network failure.
func looksPartitioned(lost, cellSize int) bool { return lost >= 2 && 2*lost > cellSize }

// Expired returns the ephemeral machines to remove. Absences are timed by calls to it, so call it regularly.
func (b *Board) Expired(now time.Time) (expired []*starling.Machine) {
	if !b.Known(now) {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.unreachable, func(name string, _ time.Time) bool { return !b.isUnreachable(name, now) })
	for _, name := range slices.Sorted(maps.Keys(b.cells)) {
		expired = append(expired, b.expiredOf(b.cells[name], now)...)
	}
	return expired
}

func (b *Board) expiredOf(c *cellState, now time.Time) (expired []*starling.Machine) {
	a := &c.absence
	if c.cell.Machines >= a.peak || now.Sub(a.peakAt) > peakWindow {
		a.peak, a.peakAt = c.cell.Machines, now
	}
	maps.DeleteFunc(a.leaving, func(_ string, d departure) bool { return now.Sub(d.at) > peakWindow })
	before, lost := a.machines, c.lost()
	a.machines = map[starling.Digest]absentMachine{}
	for slot, m := range c.machines {
		if m == nil || !m.Ephemeral() || !b.missing(c, slot, now) {
			continue
		}
		absent, ok := before[m.Key]
		if !ok {
			absent = absentMachine{since: now, cellSize: a.peak}
		}
		if looksPartitioned(lost, absent.cellSize) {
			absent.partitionAt = now
		}
		a.machines[m.Key] = absent
		limit := m.RemoveAfter.D()
		switch {
		case c.announcedLeave(slot):
			limit = min(limit, leaveGrace)
		case now.Sub(absent.partitionAt) < limit:
			limit = max(limit, partitionHold)
		}
		if now.Sub(absent.since) >= limit {
			expired = append(expired, m)
		}
	}
	return expired
}

// sameInstance reports whether two records are the same machine, as opposed to a replacement with the same name.
func sameInstance(was, now *starling.Machine) bool {
	return was.Name == now.Name && (!was.Ephemeral() || was.Key == now.Key)
}

// missing reports whether there is no sign of life from the machine in a slot.
func (b *Board) missing(c *cellState, slot int, now time.Time) bool {
	m := c.machineAt(slot)
	if m == nil || c.alive.Has(slot) || b.isUnreachable(m.Name, now) {
		return false
	}
	return !now.Before(c.awaitedUntil(slot)) || m.Ephemeral() && c.announcedLeave(slot)
}

// Gone reports whether a machine is known to have stopped. While its cell looks partitioned, that requires the
// machine's own announcement, or addressReused: another machine now has its address.
func (b *Board) Gone(m *starling.Machine, addressReused bool, now time.Time) bool {
	if !b.Known(now) {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if m.Cell == "" {
		return true
	}
	c := b.cells[m.Cell]
	if c == nil || !b.missing(c, m.Slot, now) || !sameInstance(c.machines[m.Slot], m) {
		return false
	}
	return addressReused || c.announcedLeave(m.Slot) || !looksPartitioned(c.lost(), c.cell.Machines)
}

// SpeaksFromRecordedAddress reports whether a machine has reported for its cell from its recorded address since a time.
func (b *Board) SpeaksFromRecordedAddress(m *starling.Machine, since time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.cells[m.Cell]
	if c == nil {
		return false
	}
	e := c.reports[m.Name]
	return e != nil && e.Gossip == m.Gossip && e.at.After(since)
}

func (b *Board) isUnreachable(name string, now time.Time) bool {
	at, ok := b.unreachable[name]
	return ok && now.Sub(at) < unreachableFor
}

// Unreachable returns the sorted names of machines that run, but that their peers cannot reach.
func (b *Board) Unreachable(now time.Time) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b.unreachable)), func(name string) bool { return !b.isUnreachable(name, now) })
}

// Absent lists the active, non-ephemeral machines that no cell sees, ordered by cell and slot. known is false early in
// a term, before the cells have reported.
func (b *Board) Absent(now time.Time) (names []string, known bool) {
	if !b.Known(now) {
		return nil, false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(b.cells)) {
		c := b.cells[name]
		for slot, m := range c.machines {
			if b.missing(c, slot, now) && m.Standing == starling.StandingActive && !m.Ephemeral() {
				names = append(names, m.Name)
			}
		}
	}
	return names, true
}

// Unseen lists the machines that are missing from the reports of their cells. It omits cells that do not report.
func (b *Board) Unseen() (all []*starling.Machine) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.cells {
		for _, slot := range c.irregularSlots() {
			if !c.unseen(slot) {
				continue
			}
			if m := c.machines[slot]; len(c.accepted) > 0 && m.Standing != starling.StandingRevoked {
				all = append(all, m)
			}
		}
	}
	return all
}
