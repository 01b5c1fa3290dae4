package cell

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
)

// pollServer asks a server for the changes since base, and for the whole feed if they do not apply.
func (m *Member) pollServer(ctx context.Context, e PollServer, base rpc.FeedLog) Event {
	wait := time.Duration(0)
	if e.Wait {
		wait = rpc.MaxWait
	}
	e.Have.Changes, e.Have.Chain = !base.Empty(), base.ChainTag()
	r, err := m.conf.Servers.Feed(ctx, e.Server, e.Have, wait)
	if err == nil && e.Have.Changes && r.Changes != nil {
		if r.Signed, err = base.Apply(r.Changes); err != nil {
			m.log.Debug("fetching all goals", "from", e.Server, "error", err)
			return m.pollServer(ctx, e, rpc.FeedLog{})
		}
	}
	ev := ServerSaid{Signed: r.Signed, Cell: r.Cell, Err: err}
	if err == nil && r.Signed != nil {
		ev.Feed, ev.Err = m.verified(r.Signed, e.Server)
	}
	return ev
}

// askPeer asks a member for the changes since base, and for the whole feed if they do not apply.
func (m *Member) askPeer(ctx context.Context, e AskPeer, base rpc.FeedLog) Event {
	e.Have.Changes, e.Have.Chain = !base.Empty(), base.ChainTag()
	r, err := m.conf.Peers.Feed(ctx, e.Peer, e.Have)
	if err == nil && e.Have.Changes && r.Changes != nil {
		if r.Signed, err = base.Apply(r.Changes); err != nil {
			m.log.Debug("fetching all goals", "from", e.Peer.Name, "error", err)
			return m.askPeer(ctx, e, rpc.FeedLog{})
		}
	}
	ev := PeerSaid{Response: r, Err: err}
	if err == nil && r.Signed != nil {
		ev.Feed, ev.Err = m.verified(r.Signed, e.Peer.Name)
	}
	return ev
}
