package control

import (
	"math/bits"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const maxVersionBytes = 64

// Versions counts the live machines by version. The key "" counts those for which the machine or its speaker reports
// no version.
func (b *CellBoard) Versions() map[string]int {
	b.mu.Lock()
	defer b.mu.Unlock()
	counts := map[string]int{}
	for _, c := range b.cells {
		for _, e := range c.accepted {
			rest := 0
			for _, slots := range e.Alive {
				rest += bits.OnesCount8(slots)
			}
			for version, n := range e.Versions {
				if n = min(n, rest); n > 0 {
					counts[starling.Clip(version, maxVersionBytes)] += n
					rest -= n
				}
			}
			if rest > 0 {
				counts[""] += rest
			}
		}
	}
	return counts
}
