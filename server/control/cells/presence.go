package cells

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Presence is what a leader knows of whether a machine is alive.
type Presence int

// The values of Presence.
const (
	NotKnownYet Presence = iota // its cell has yet to reach a new leader, or to replace its speaker
	Present
	Down
)

// PresenceOf tells whether the machine that was recorded as m is alive.
func (b *Board) PresenceOf(m *starling.Machine, now time.Time) Presence {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.cells[m.Cell]
	switch {
	case m.Cell == "":
		return Down
	case c == nil || c.heardAt.IsZero():
		return unknownUntil(b.since.Add(SpeakWithin), now)
	case slices.ContainsFunc(c.accepted, func(e *cellEntry) bool { return now.Sub(e.at) <= rpc.CellSilentAfter && e.Alive.Has(m.Slot) }):
		return Present
	case now.Sub(c.heardAt) >= rpc.CellSilentAfter && c.seen.Has(m.Slot) && c.cell.Machines > 1: // a single machine has no successor to wait for
		return unknownUntil(c.heardAt.Add(SpeakWithin), now)
	}
	return Down
}

func unknownUntil(end, now time.Time) Presence {
	if now.Before(end) {
		return NotKnownYet
	}
	return Down
}

// HasTargets reports whether a goal's targets match a machine of a cell.
func (b *Board) HasTargets(cell string, sel starling.Selector) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.cells[cell]
	return c != nil && slices.ContainsFunc(c.matching(starling.AnyOf{sel}), func(slot int) bool { return c.machines[slot].KeepsApps() })
}

// AllOutOfService reports whether a selector matches machines, and all of them are drained or absent.
func (b *Board) AllOutOfService(sel starling.Selector) (matched bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.cells {
		for _, slot := range c.matching(starling.AnyOf{sel}) {
			if matched = true; c.machines[slot].KeepsApps() && c.alive.Has(slot) {
				return false
			}
		}
	}
	return matched
}

// ServingCell summarizes a cell's reports on which machines serve an app.
type ServingCell struct {
	Speakers map[string]ServingSpeaker // speakers with accepted reports, by name
	Alive    starling.Slots
}

// ServingSpeaker is a speaker, with what it last reported on an app's serving machines.
type ServingSpeaker struct {
	starling.Node
	Serving uint64 // 0 if no machine has reported to the speaker, or the speaker omits the field
	Unheard int    // targets that have not reported to it yet
	Omitted bool   // its reports lack the app, which a later page may bring
	// Others holds the machines that the cell's other speakers see alive. This speaker's reports on them are outdated.
	Others starling.Slots
}

// Serving returns an app's serving state in every cell, by cell name.
func (b *Board) Serving(app string) map[string]ServingCell {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := make(map[string]ServingCell, len(b.cells))
	for name, c := range b.cells {
		s := ServingCell{Speakers: map[string]ServingSpeaker{}, Alive: c.alive}
		for _, e := range c.accepted {
			said := ServingSpeaker{Node: e.Relay, Omitted: true}
			if a := e.app(app); a != nil {
				said.Serving, said.Unheard, said.Omitted = a.Serving, a.Unheard, false
			}
			for _, other := range c.accepted {
				if other.Relay.Name != e.Relay.Name {
					said.Others = said.Others.Union(other.Alive)
				}
			}
			s.Speakers[e.Relay.Name] = said
		}
		out[name] = s
	}
	return out
}
