package control

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	// leaveGrace lets an agent restart without its ephemeral machine being removed.
	leaveGrace = 30 * time.Second
	// partitionHold is how long ephemeral machines are kept when most of their cell has disappeared.
	partitionHold = 24 * time.Hour
	// unreachableFor is how long a machine's report that peers cannot reach it holds. It repeats it every 15 to 45 s.
	unreachableFor = 2 * time.Minute
)

// absence tracks the ephemeral machines of a cell that are not seen.
type absence struct {
	since       map[starling.Digest]time.Time // by key
	partitionAt time.Time                     // when the cell last looked partitioned
}

func (a *absence) stalled(now time.Time, took time.Duration) {
	for key, at := range a.since {
		a.since[key] = moved(at, now, took)
	}
	a.partitionAt = moved(a.partitionAt, now, took)
}

// sameInstance tells a machine from one that has taken its name.
func sameInstance(was, now *starling.Machine) bool {
	return was.Name == now.Name && (!was.Ephemeral() || was.Key == now.Key)
}

// announcedLeave reports whether the machine in a slot told its cell that it was stopping.
func (c *cellState) announcedLeave(slot int) bool {
	return slices.ContainsFunc(c.accepted, func(e *cellEntry) bool { return e.Left.Has(slot) && c.sameMachine(e, slot) })
}

// missing reports whether there is no sign of life from the machine in a slot.
func (b *CellBoard) missing(c *cellState, slot int, now time.Time) bool {
	m := c.machineAt(slot)
	return m != nil && !c.alive.Has(slot) && !now.Before(c.awaitedUntil(slot)) && !b.isUnreachable(m.Name, now)
}

// looksPartitioned reports whether most of a cell, and at least two machines, disappeared without announcing it.
// Servers cannot tell that from a network failure.
func (c *cellState) looksPartitioned() bool {
	expected, lost := 0, 0
	for slot, m := range c.machines {
		if m == nil || c.announcedLeave(slot) {
			continue
		}
		if expected++; !c.alive.Has(slot) {
			lost++
		}
	}
	return lost >= 2 && 2*lost > expected
}

// Expired returns the ephemeral machines to remove. Absences are timed by calls to it, so call it regularly.
func (b *CellBoard) Expired(now time.Time) (expired []*starling.Machine) {
	if !b.Known(now) {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.unreachable, func(name string, _ time.Time) bool { return !b.isUnreachable(name, now) })
	for _, name := range SortedKeys(b.cells) {
		c := b.cells[name]
		if c.looksPartitioned() {
			c.absence.partitionAt = now
		}
		before := c.absence.since
		c.absence.since = map[starling.Digest]time.Time{}
		for slot, m := range c.machines {
			if m == nil || !m.Ephemeral() || !b.missing(c, slot, now) {
				continue
			}
			since, ok := before[m.Key]
			if !ok {
				since = now
			}
			c.absence.since[m.Key] = since
			limit := m.RemoveAfter.D()
			switch {
			case c.announcedLeave(slot):
				limit = min(limit, leaveGrace)
			case now.Sub(c.absence.partitionAt) < limit:
				limit = max(limit, partitionHold)
			}
			if now.Sub(since) >= limit {
				expired = append(expired, m)
			}
		}
	}
	return expired
}

// Gone reports whether a machine is known not to run. While its cell looks partitioned that takes its own
// announcement, or addressReused: another machine now has its address.
func (b *CellBoard) Gone(m *starling.Machine, addressReused bool, now time.Time) bool {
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
	return addressReused || c.announcedLeave(m.Slot) || !c.looksPartitioned()
}

// SpeaksFromRecordedAddress reports whether a machine has reported for its cell from its recorded address since a time.
func (b *CellBoard) SpeaksFromRecordedAddress(m *starling.Machine, since time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.cells[m.Cell]
	if c == nil {
		return false
	}
	e := c.reports[m.Name]
	return e != nil && e.Gossip == m.Gossip && e.at.After(since)
}

// SetUnreachable records whether a machine says that its peers cannot reach it.
func (b *CellBoard) SetUnreachable(name string, unreachable bool, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if unreachable {
		b.unreachable[name] = now
	} else {
		delete(b.unreachable, name)
	}
}

func (b *CellBoard) isUnreachable(name string, now time.Time) bool {
	at, ok := b.unreachable[name]
	return ok && now.Sub(at) < unreachableFor
}

// Unreachable returns the sorted names of machines that run, but that their peers cannot reach.
func (b *CellBoard) Unreachable(now time.Time) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.DeleteFunc(SortedKeys(b.unreachable), func(name string) bool { return !b.isUnreachable(name, now) })
}

// UnreachableWarnings has one warning for all such machines.
func (b *CellBoard) UnreachableWarnings(now time.Time) []starling.Warning {
	names := b.Unreachable(now)
	if len(names) == 0 {
		return nil
	}
	return []starling.Warning{{
		Kind: starling.WarningMachineUnreachable, Subject: "machines",
		Text: fmt.Sprintf("peers cannot reach %s (NAT or a firewall): %s", CountMachines(len(names)), Named(names, "")),
		Hint: "set `advertise` to an address that the other machines can reach, and open the gossip and QUIC ports; `starling doctor` on the machine checks them",
	}}
}
