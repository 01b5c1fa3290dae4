package cells

import (
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Progress tells how each cell stands with a goal, by name.
func (b *Board) Progress(g *starling.Goal, now time.Time) []starling.CellProgress {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := []starling.CellProgress{}
	g = g.In(b.region)
	sel, err := starling.StoredSelector(g.Deploy.Placement())
	if err != nil { // validated at submission
		return out
	}
	for _, name := range slices.Sorted(maps.Keys(b.cells)) {
		c := b.cells[name]
		n := &c.count(g, sel, suspectGrace(g), now).merged
		s := c.status(now)
		out = append(out, starling.CellProgress{
			Region: b.region, Cell: name, Zone: c.cell.Zone, Machines: c.cell.Machines, Alive: s.Alive, Speakers: s.Speakers, SilentMS: s.SilentMS,
			Counts: n.Counts, Progress: n.Progress, FetchMS: n.Fetch.Quantiles(),
		})
	}
	return out
}

// cellStatus is how a cell is heard.
type cellStatus struct {
	Alive    int      // machines that its reports show
	Speakers []string // whose reports count
	SilentMS int64    // since the last report; -1: none in this term
}

func (c *cellState) status(now time.Time) cellStatus {
	s := cellStatus{SilentMS: -1}
	for slot, m := range c.machines {
		if m != nil && c.alive.Has(slot) {
			s.Alive++
		}
	}
	for _, e := range c.accepted {
		s.Speakers = append(s.Speakers, e.Relay.Name)
	}
	if !c.heardAt.IsZero() {
		s.SilentMS = max(0, now.Sub(c.heardAt).Milliseconds())
	}
	return s
}

// CountAlive returns how many machines the cells' reports show.
func (b *Board) CountAlive() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := 0
	for _, c := range b.cells {
		for slot, m := range c.machines {
			if m != nil && c.alive.Has(slot) {
				n++
			}
		}
	}
	return n
}

// Sums are what a leader knows of its cells at a moment.
type Sums struct {
	Cells, Silent   int           // silent: without a report that counts
	Machines, Alive int           // alive: that a report shows
	Oldest          time.Duration // since the last report of the cell that has been quiet longest, or since the term began
	Heard           int           // reports in this term
}

// Sums returns the totals over all cells.
func (b *Board) Sums(now time.Time) Sums {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := Sums{Cells: len(b.cells), Heard: b.heard}
	for _, c := range b.cells {
		st := c.status(now)
		s.Machines += c.cell.Machines
		s.Alive += st.Alive
		if len(c.accepted) == 0 {
			s.Silent++
		}
		last := c.heardAt
		if last.IsZero() {
			last = b.since
		}
		s.Oldest = max(s.Oldest, now.Sub(last))
	}
	return s
}

// Tell adds how a cell is heard.
func (b *Board) Tell(st *starling.CellStatus, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if c := b.cells[st.Name]; c != nil {
		heard := c.status(now)
		st.Alive, st.Speakers, st.SilentMS = heard.Alive, heard.Speakers, heard.SilentMS
	}
}
