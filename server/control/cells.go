package control

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// selector chooses machines.
type selector interface{ Matches(*starling.Node) bool }

// Chosen lists the machines that cells' reports show alive and that a selector chooses, by name.
func (b *CellBoard) Chosen(sel selector) (names []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.cells {
		for slot, m := range c.machines {
			if m == nil || !c.alive.Has(slot) || m.Standing != starling.StandingActive {
				continue
			}
			if n := c.node(m); sel.Matches(&n) {
				names = append(names, m.Name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// Rhythms of splits and merges. A cell that was just split has half of its room left, and
// one that was just merged has half of it too, so that neither is soon undone.
const (
	CellQuiet  = time.Minute // that a cell must have been as it is, before it is split or merged
	cellStepAs = 3           // of that quiet is the time between two steps: machines that move register anew meanwhile
)

// cellKeeper decides which cells to split and which to merge. It looks at nothing but the
// state; that one step waits for the one before, it may forget at an election.
type cellKeeper struct {
	most  int           // machines of a cell
	quiet time.Duration // as CellQuiet
	next  time.Time     // no step before
}

// decide returns the next step, if there is one: the fullest cell that is full is split,
// since machines of its racks find no room any more; or the smallest one that has at most
// a quarter of what it may is merged with the next of its zone, if both have at most half.
func (k *cellKeeper) decide(v raftfsm.View, now time.Time) []Decision {
	if now.Before(k.next) {
		return nil
	}
	cells := v.Cells()
	slices.SortStableFunc(cells, func(a, b *starling.Cell) int { return cmp.Compare(a.Machines, b.Machines) })
	d, ok := k.split(cells, now)
	if !ok {
		d, ok = k.merge(cells, now)
	}
	if !ok {
		return nil
	}
	k.next = now.Add(k.quiet / cellStepAs)
	return []Decision{d}
}

func (k *cellKeeper) isQuiet(c *starling.Cell, now time.Time) bool {
	return now.Sub(c.ChangedAt) >= k.quiet
}

func (k *cellKeeper) split(cells []*starling.Cell, now time.Time) (Decision, bool) {
	for _, c := range slices.Backward(cells) {
		if c.Machines < max(2, k.most) {
			break
		}
		// Beyond its bound it is not waited for: somebody has lowered it.
		if k.isQuiet(c, now) || c.Machines > k.most {
			return Decision{raftfsm.TypeCellSplit, raftfsm.CellSplit{Cell: c.Name, Version: c.Version}}, true
		}
	}
	return Decision{}, false
}

func (k *cellKeeper) merge(cells []*starling.Cell, now time.Time) (Decision, bool) {
	half, quarter := (k.most+1)/2, (k.most+3)/4
	smallest := map[string]*starling.Cell{} // of each zone
	for _, c := range cells {
		if c.Machines > half {
			break
		}
		if !k.isQuiet(c, now) {
			continue
		}
		s := smallest[c.Zone]
		if s == nil {
			smallest[c.Zone] = c
			continue
		}
		if s.Machines <= quarter && s.Machines+c.Machines <= half {
			return Decision{raftfsm.TypeCellMerge, raftfsm.CellMerge{
				Cell: s.Name, Version: s.Version, Into: c.Name, IntoVersion: c.Version, Max: k.most,
			}}, true
		}
	}
	return Decision{}, false
}

// DeploymentCells is how the cells of this region stand with the goal of a deployment.
func (r *LeaderState) DeploymentCells(v raftfsm.View, id string, now time.Time) ([]starling.CellProgress, error) {
	d, ok := v.Deployment(id)
	if !ok {
		return nil, fmt.Errorf("deployment %.80q: %w", id, starling.ErrNotFound)
	}
	g := goalOf(v, d)
	if g == nil {
		return []starling.CellProgress{}, nil // not yet, or not any more
	}
	return r.Cells.progress(g, now), nil
}

// RelaysOf lists those whose reports on a cell count.
func (b *CellBoard) RelaysOf(cell string, now time.Time) (relays []starling.Node) {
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

// Tell adds how a cell is heard.
func (b *CellBoard) Tell(st *starling.CellStatus, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if c := b.cells[st.Name]; c != nil {
		heard := c.status(now)
		st.Alive, st.Speakers, st.SilentMS = heard.Alive, heard.Speakers, heard.SilentMS
	}
}
