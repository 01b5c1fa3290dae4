package patchbase

import (
	"testing"
	"time"
)

func TestPaceTakesTheFasterWay(t *testing.T) {
	for name, c := range map[string]struct {
		patched, whole time.Duration // for a chunk
		least, most    int           // patches of 1,000 chunks after the first seconds
	}{
		"a fast link": {100 * time.Millisecond, 20 * time.Millisecond, 1, 30},
		"a slow link": {100 * time.Millisecond, 400 * time.Millisecond, 970, 999},
	} {
		t.Run(name, func(t *testing.T) {
			var p Pace
			now := time.Unix(1_800_000_000, 0)
			began, patches := now, 0
			for n := 0; n < 1000; {
				patched, took := p.Patches(now), c.whole
				if patched {
					took = c.patched
				}
				switch {
				case now.Sub(began) >= patchesFirst:
					n++
					if patched {
						patches++
					}
				case !patched:
					t.Fatal("at first all are patches")
				}
				now = now.Add(took)
				p.Note(patched, 1<<20, took)
			}
			if patches < c.least || patches > c.most {
				t.Errorf("%d patches", patches)
			}
		})
	}
}
