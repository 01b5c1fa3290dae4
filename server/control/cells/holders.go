package cells

import "github.com/starlingdeploy/starling/pkg/starling"

// Holders describes the machines of a region that may hold an artifact.
type Holders struct {
	Reported bool     // at least one has reported that it does
	Likely   []string // live machines in the cells of those
	Possible []string // other live machines that were its targets
}

// AddHolders adds the live machines that one of targets selects. They are likely holders if their cell reports the
// artifact for the app of g.
func (b *Board) AddHolders(h *Holders, g *starling.Goal, artifact starling.Digest, targets []string) {
	var selected starling.AnyOf
	for _, text := range targets {
		if sel, err := starling.StoredSelector(text); err == nil { // an invalid one has selected no machine
			selected = append(selected, sel)
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.cells {
		list := &h.Possible
		for _, e := range c.accepted {
			if a := e.on(g); a != nil && (a.Held[artifact.String()] > 0 || artifact == g.Artifact && a.Counts.Staged > 0) {
				h.Reported, list = true, &h.Likely
			}
		}
		for slot, m := range c.machines {
			if m == nil || !c.alive.Has(slot) {
				continue
			}
			if n := c.node(m); selected.Matches(&n) {
				*list = append(*list, m.Name)
			}
		}
	}
}
