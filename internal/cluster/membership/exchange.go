package membership

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
)

// Gossip carries about 170 announcements a second and repeats each up to 24 times, so it needs minutes when a whole cell
// changes. Exchanging whole member lists needs a number of rounds that is logarithmic in the cell's size.
const (
	exchangePause     = 500 * time.Millisecond // at least, between two rounds
	exchangePauseGain = 4                      // times the last exchange's duration, so that a busy host does fewer
	maxExchangePause  = 10 * time.Second
	massChangeEvents  = 64 // in one round
	quietRounds       = 2  // exchanges after the last round with massChangeEvents
	minRepairChance   = 0.005

	// exchangePerMember is the interval in a quiet cell. A list grows with the cell, so this costs about 330 B/s at any size.
	exchangePerMember = 1500 * time.Millisecond
	minExchangeEvery  = time.Minute
)

// keepInSync exchanges member lists in a cell: rarely while it is quiet, and in every round while many members change.
func (p *Pool) keepInSync(ctx context.Context) {
	rounds, last, phase := 0, time.Now(), rand.Float64()
	for pause := exchangePause; retry.Sleep(ctx, pause) == nil; {
		began, size := time.Now(), p.table.size()
		if p.events.Swap(0) >= massChangeEvents {
			rounds = quietRounds
		}
		if every := max(minExchangeEvery, time.Duration(size)*exchangePerMember); began.Sub(last).Seconds() >= phase*every.Seconds() {
			rounds, last, phase = max(rounds, 1), began, 1
		}
		// A member refutes its failure only when it hears of it. The probability is such that, in each round, about one of the
		// members that wrongly list it as failed exchanges lists with it.
		if list := p.misjudged.Load(); list != nil && len(*list) > 0 && rand.Float64() < max(minRepairChance, float64(len(*list))/float64(size)) {
			p.compareWithOneOf(*list)
		} else if rounds > 0 {
			rounds--
			p.compare()
		}
		pause = min(max(exchangePause, exchangePauseGain*time.Since(began)), maxExchangePause)
	}
}

// compare exchanges member lists and recent announcements with a random live member.
func (p *Pool) compare() (ok bool) { return p.compareWithOneOf(slices.Collect(p.livePeers)) }

func (p *Pool) compareWithOneOf(peers []netip.AddrPort) (ok bool) {
	if len(peers) == 0 {
		return false
	}
	peer := peers[rand.IntN(len(peers))].String()
	_, err := p.serf.Memberlist().Join([]string{peer})
	if err != nil {
		p.logger.Debug("cannot exchange member lists", "peer", peer, "error", err)
	}
	return err == nil
}
