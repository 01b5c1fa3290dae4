package cell

import (
	"context"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Gossip is only sent at intervals, and a follower learns of a commit up to 100 ms after the leader. So the first
// relay to receive a new feed offers it to the other relays, and in a small cell to all members. An offer is an
// ordinary feed request whose cursor shows that the caller is ahead. A member that misses it is notified by gossip.

// offer notifies other members of the feed that this relay has just received from a server.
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

// offered schedules an immediate feed request to a relay that is ahead. The offered index is discarded afterwards,
// so a wrong one costs one request.
func (b *Brain) offered(ev Offered) {
	if ev.Index > b.index() && slices.Contains(b.view.relays, ev.By) {
		b.hear.offer = ev
	}
}

// takeOffer requests the offered feed, unless it has arrived in the meantime.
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

// bySize scales a delay down by the cell's size. The full delay limits the load that a full cell puts on relays and
// servers, and a smaller cell stays within that load.
func (b *Brain) bySize(full time.Duration) time.Duration {
	members := min(max(b.view.alive, fewMembers), manyMembers)
	return full * time.Duration(members) / manyMembers
}

// offer sends an offer, unless one to that member is in flight. The caller holds m.mu.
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

// answer handles a feed request, which may be an offer.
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
