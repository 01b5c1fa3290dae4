package control

import (
	"github.com/starlingdeploy/starling/pkg/starling"
)

// ServingCell summarizes a cell's reports on which machines serve an app.
type ServingCell struct {
	Speakers map[string]ServingSpeaker // speakers with accepted reports, by name
	Alive    starling.Slots
}

type ServingSpeaker struct {
	starling.Node
	Serving uint64 // 0 if no machine has reported to the speaker, or the speaker omits the field
	Unheard int    // targets that have not reported to it yet
	Omitted bool   // its reports lack the app, which a later page may bring
	// Others holds the machines that the cell's other speakers see alive. This speaker's reports on them are outdated.
	Others starling.Slots
}

// Serving returns an app's serving state in every cell, by cell name.
func (b *CellBoard) Serving(app string) map[string]ServingCell {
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
