package cell

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Gossip is only sent at intervals, and has no room for announcements while many members change. So a new feed also
// travels down a tree of the live members, in the order of their names, with the relays above its roots. A full cell
// has four levels, and uses the same connections each time. An offer is an ordinary feed request whose cursor shows
// that the caller is ahead. A member that misses it is notified by gossip.

// children returns the members below a position in the tree. Those below -1 are the roots.
func (v *View) children(position int) []int32 {
	first := min(treeFanOut*(position+1), len(v.tree))
	return v.tree[first:min(first+treeFanOut, len(v.tree))]
}

// offerToRelays passes on a feed that this relay has received from a server. The servers that the other relays poll
// may learn of a Raft commit 100 ms later.
func (b *Brain) offerToRelays() {
	for _, name := range b.view.relays {
		if b.rank >= 0 {
			b.offer(b.view.Node(name))
		}
	}
}

// offerToChildren passes on a new feed. The relays divide the roots among themselves, leaving out the speaker, which
// is busy with reports.
func (b *Brain) offerToChildren() {
	v := b.view
	for k, i := range v.children(-1) {
		if n := &v.nodes[i]; !slices.Contains(v.relays, n.Name) && b.rank == len(v.relays)-1-k%max(len(v.relays)-1, 1) {
			b.offer(n)
		}
	}
	if position, found := slices.BinarySearchFunc(v.tree, b.node.Name, func(i int32, name string) int { return strings.Compare(v.nodes[i].Name, name) }); found {
		for _, i := range v.children(position) {
			b.offer(&v.nodes[i])
		}
	}
}

func (b *Brain) offer(to *starling.Node) {
	if to.Name != b.node.Name {
		b.do(Offer{*to, b.cursor()})
	}
}

// offered schedules an immediate feed request to a member that is ahead. The offered index is discarded afterwards,
// so a wrong one costs one request.
func (b *Brain) offered(ev Offered) {
	if ev.Index > b.index() && b.view.living(ev.By) != nil {
		b.hear.offer = ev
	}
}

// takeOffer requests the offered feed, unless it has arrived in the meantime. It does not wait for another
// request, whose peer may be overloaded.
func (b *Brain) takeOffer() {
	h := &b.hear
	if h.taking || h.offer.Index <= b.index() {
		return
	}
	if peer := b.view.living(h.offer.By); peer != nil {
		h.taking = true
		b.do(AskPeer{Peer: *peer, Have: b.cursor(), Offered: true})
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
		_, err := m.conf.Peers.Feed(ctx, to, have)
		if err != nil {
			m.log.Debug("cannot offer new goals; gossip announces them", "to", to.Name, "error", err)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.offering, to.Name)
		if err == nil && m.brain.index() > have.Index { // its offer was skipped
			m.offer(to, m.brain.cursor())
		}
		return Tick{}
	})
}

// answer handles a feed request, which may be an offer.
func (m *Member) answer(ctx context.Context, caller string, have rpc.FeedCursor) (_ rpc.CellFeedResponse, err error) {
	m.mu.Lock()
	r, newer := m.brain.Answer(caller, have)
	ahead := have.Index > m.brain.index()
	m.mu.Unlock()
	switch {
	case ahead:
		m.step(Offered{caller, have.Index})
	case newer != nil:
		if r.Changes = newer.Log.Since(have); r.Changes != nil {
			break
		}
		if r.Busy = !m.feedSlots.Take(ctx, newer.Log.Size()); !r.Busy {
			r.Signed, err = newer.Log.Encode()
		}
	}
	return r, err
}
