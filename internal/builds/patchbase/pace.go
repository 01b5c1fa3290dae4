package patchbase

import (
	"sync"
	"time"
)

// Bounds of Pace.
const (
	patchesFirst = 20 * time.Second // an upload always uses patches for this long
	paceProbe    = 64               // one in this many chunks probes the slower method
	paceMemory   = 8                // approximate number of chunks in the moving average
)

// Pace measures whether chunks upload faster as patches, which cost CPU, or whole, which costs bandwidth. This keeps
// patches from slowing down a long upload over a fast link. It is safe for concurrent use.
type Pace struct {
	mu      sync.Mutex
	began   time.Time // zero: no chunk was uploaded yet
	asked   int
	patched float64 // bytes of content a second; 0: not known
	whole   float64
}

// Patches reports whether to upload the next chunk as a patch.
func (p *Pace) Patches(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.began.IsZero() {
		p.began = now
	}
	if now.Sub(p.began) < patchesFirst {
		return true
	}
	if p.asked++; p.whole == 0 {
		return false
	}
	return p.patched >= p.whole != (p.asked%paceProbe == 0)
}

// Note records the duration of a chunk's upload.
func (p *Pace) Note(patched bool, bytes int, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	rate, of := float64(bytes)/max(took, time.Microsecond).Seconds(), &p.whole
	if patched {
		of = &p.patched
	}
	if *of == 0 {
		*of = rate
	}
	*of += (rate - *of) / paceMemory
}
