package sim

import (
	"fmt"
	"testing"
)

// On these links a chunk takes longer than swarm.SlotPatience. Uploads must still finish one after the other.
func TestSlowLinks(t *testing.T) {
	for _, machines := range []int{40, 100} {
		for _, rate := range []int64{5, 10} {
			t.Run(fmt.Sprintf("%d machines, %d Mbit", machines, rate), func(t *testing.T) {
				cfg := Config{Machines: machines, Chunks: 17, ChunkBytes: 1_180_000, VarySizes: true, UpRate: rate * mbit, DownRate: rate * mbit}
				if mean, _, _, copies := seeds(t, cfg, 2); mean > 4.2 || copies > 4.5 {
					t.Error("want 4.2 times the bound and 4.5 copies at most")
				}
			})
		}
	}
}
