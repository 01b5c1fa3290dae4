package cell

import (
	"context"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Gossip waits for its beat, and a server that follows learns of a commit up to 100 ms after the leader. So the relay
// that has news first offers them: to the other relays, and in a small cell to everybody. An offer is an ordinary
// question for news, whose cursor shows that the caller is ahead. Whoever misses it hears the gossip.

// offer tells of the feed that a server has just given.
func (b *Brain) offer() {
	if b.rank < 0 {
		return
	}
	for i := range b.view.nodes {
		n := &b.view.nodes[i]
		if n.Alive && n.Name != b.node.Name && (b.view.alive <= maxOffers || slices.Contains(b.view.relays, n.Name)) {
			b.do(Offer{*n, b.cursor()})
		}
	}
}

// offered has a relay that is ahead asked at once. Its index is not remembered: a wrong one costs one question.
func (b *Brain) offered(ev Offered) {
	if ev.Index > b.index() && slices.Contains(b.view.relays, ev.By) {
		b.hear.offer = ev
	}
}

// takeOffer asks for what was offered, unless it has come meanwhile.
func (b *Brain) takeOffer() {
	h := &b.hear
	if h.asking || h.offer.Index <= b.index() {
		return
	}
	if relay := b.view.living(h.offer.By); relay != nil {
		h.asking = true
		b.do(AskPeer{*relay, b.cursor()})
	}
	h.offer = Offered{}
}

// bySize shortens a wait that spares relays and servers in a full cell, so that a smaller one loads them no more.
func (b *Brain) bySize(full time.Duration) time.Duration {
	members := min(max(b.view.alive, fewMembers), manyMembers)
	return full * time.Duration(members) / manyMembers
}

// offer makes an offer, unless one to that member is under way. The lock is held.
func (m *Member) offer(to starling.Node, have rpc.FeedCursor) {
	if m.offering[to.Name] || len(m.offering) >= maxOffers {
		return
	}
	m.offering[to.Name] = true
	have.Changes = true // keeps the unused response small if the member is ahead
	m.call(callWithin, func(ctx context.Context) Event {
		if _, err := m.conf.Peers.Feed(ctx, to, have); err != nil {
			m.log.Debug("cannot offer new goals; gossip announces them", "to", to.Name, "error", err)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.offering, to.Name)
		return Tick{}
	})
}

// answer answers a question for news, which may be an offer.
func (m *Member) answer(caller string, have rpc.FeedCursor) rpc.CellFeedResponse {
	m.mu.Lock()
	r, ahead := m.brain.Answer(caller, have), have.Index > m.brain.index()
	log := m.feedLog
	m.mu.Unlock()
	if r.Signed != nil {
		if r.Changes = log.Since(have); r.Changes != nil {
			r.Signed = nil
		}
	}
	if ahead {
		m.step(Offered{caller, have.Index})
	}
	return r
}
