package control

import (
	"iter"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxSelectedTargets bounds slotIndex.selected. Only deployments in flight need it often.
const maxSelectedTargets = 1024

// slotIndex lets a count visit only the machines that concern it. It is reset when the cell's roster changes.
type slotIndex struct {
	selected  map[string][]int // by a goal's present and former targets
	irregular []int            // nil: not computed since liveness changed
}

// selectedBy yields the slots and machines that a goal's present or former targets match, whatever their standing.
func (c *cellState) selectedBy(g *starling.Goal, sel starling.Selector) iter.Seq2[int, *starling.Machine] {
	key := g.Deploy.Targets + "\x00" + strings.Join(append([]string{""}, g.Former...), "\x00")
	slots, known := c.index.selected[key]
	if !known {
		former := g.FormerTargets()
		for slot, m := range c.machines {
			if m == nil {
				continue
			}
			if n := c.node(m); sel.Matches(&n) || former.Matches(&n) {
				slots = append(slots, slot)
			}
		}
		if c.index.selected == nil || len(c.index.selected) >= maxSelectedTargets {
			c.index.selected = map[string][]int{}
		}
		c.index.selected[key] = slots
	}
	return c.machinesAt(slots)
}

// irregular yields the machines that are cordoned, or that no report shows.
func (c *cellState) irregular() iter.Seq2[int, *starling.Machine] {
	if c.index.irregular == nil {
		c.index.irregular = []int{}
		for slot, m := range c.machines {
			if m != nil && (m.Cordoned || !c.alive.Has(slot)) {
				c.index.irregular = append(c.index.irregular, slot)
			}
		}
	}
	return c.machinesAt(c.index.irregular)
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
