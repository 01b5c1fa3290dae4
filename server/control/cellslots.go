package control

import (
	"iter"
	"slices"

	"github.com/starlingdeploy/starling/internal/nodeindex"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// fewIrregular machines are cheaper to test one by one than to look up in the index.
const fewIrregular = 16

// slotIndex lets a count visit only the machines that concern it. It is reset when the cell's roster changes.
type slotIndex struct {
	nodes     *nodeindex.Index
	irregular []int // nil: not computed since liveness changed
}

// matching returns the slots of the machines that match, whatever their standing.
func (c *cellState) matching(sel starling.AnyOf) []int {
	if c.index.nodes == nil {
		var n starling.Node
		c.index.nodes = nodeindex.New(len(c.machines), func(slot int) *starling.Node {
			if c.machines[slot] == nil {
				return nil
			}
			n = c.node(c.machines[slot])
			return &n
		})
	}
	return c.index.nodes.Select(sel)
}

// selectedBy yields the slots and machines that a goal's present or former targets match, whatever their standing.
func (c *cellState) selectedBy(g *starling.Goal, sel starling.Selector) iter.Seq2[int, *starling.Machine] {
	return c.machinesAt(c.matching(append(g.FormerTargets(), sel)))
}

// irregular yields the machines that are cordoned, or that no report shows.
func (c *cellState) irregular() iter.Seq2[int, *starling.Machine] {
	return c.machinesAt(c.irregularSlots())
}

func (c *cellState) irregularSlots() []int {
	if c.index.irregular == nil {
		c.index.irregular = []int{}
		for slot, m := range c.machines {
			if m != nil && !c.regular(slot) {
				c.index.irregular = append(c.index.irregular, slot)
			}
		}
	}
	return c.index.irregular
}

func (c *cellState) regular(slot int) bool { return !c.machines[slot].Cordoned && c.alive.Has(slot) }

// irregularOf is irregular, but may omit machines that do not match.
func (c *cellState) irregularOf(sel starling.AnyOf) iter.Seq2[int, *starling.Machine] {
	if len(c.irregularSlots()) <= fewIrregular {
		return c.irregular()
	}
	return c.machinesAt(slices.DeleteFunc(c.matching(sel), c.regular))
}

func (c *cellState) machinesAt(slots []int) iter.Seq2[int, *starling.Machine] {
	return func(yield func(int, *starling.Machine) bool) {
		for _, slot := range slots {
			if !yield(slot, c.machines[slot]) {
				return
			}
		}
	}
}
