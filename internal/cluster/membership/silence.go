package membership

import (
	"context"
	"math"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
)

const (
	minSilence  = 3 * time.Second // the shortest suspicion timeout; like that, it grows with the pool's size
	resyncTries = 3               // the chosen peer may be down

	aloneAfter       = 15 * time.Second // without a packet
	aloneHealthScore = 4                // memberlist's score after at least two probes have failed, also over TCP
	maxAloneMembers  = 32               // in a larger cell, the member's own link is the likely fault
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

// suspectAllIfAlone verifies all live members of a small cell at once if none has been heard. Without a second member to confirm
// its suspicions, Serf takes 40 s to find three failures and minutes for ten, and until then nobody reports for the cell.
func (p *Pool) suspectAllIfAlone(v *verifier) {
	last := p.sockets.lastPacket.Load()
	if last == nil || time.Since(*last) < aloneAfter || p.table.size() > maxAloneMembers || p.serf.Memberlist().GetHealthScore() < aloneHealthScore {
		return
	}
	for e := range p.table.all {
		if name := e.node.Name; e.node.Alive && name != p.conf.Node.Name && v.byName[name] == nil {
			v.accuse(name, e.addr, time.Now())
			v.byName[name].aliveInSerf = true
		}
	}
}
