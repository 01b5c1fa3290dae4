package membership

import (
	"context"
	"math"
	"time"

	"github.com/starlingdeploy/starling/internal/retry"
)

const (
	minSilence  = 3 * time.Second // the shortest suspicion timeout; like that, it grows with the pool's size
	resyncTries = 3               // the chosen peer may be down
)

// resyncAfterSilence exchanges member lists when packets arrive again after a silence. The others may have declared this
// member dead meanwhile. They still answer its probes, so it would only notice at the next periodic exchange, minutes later.
func (p *Pool) resyncAfterSilence(ctx context.Context) {
	for {
		select {
		case silence := <-p.sockets.silences:
			if silence.Seconds() < minSilence.Seconds()*math.Log10(float64(p.serf.NumNodes())) {
				continue
			}
		case <-ctx.Done():
			return
		}
		for range resyncTries {
			if p.compare() || retry.Sleep(ctx, time.Second) != nil {
				break
			}
		}
	}
}

// Isolated reports whether gossip has stopped arriving. On its own, a member takes seconds to declare each of the others dead.
func (p *Pool) Isolated() bool {
	last := p.sockets.lastPacket.Load()
	return last == nil || time.Since(*last) > minSilence
}
