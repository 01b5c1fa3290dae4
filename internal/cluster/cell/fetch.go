package cell

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

var errNeedsWholeFeed = errors.New("the changes do not apply")

// pollServer asks a server for the changes since base, and for the whole feed if they do not apply.
func (m *Member) pollServer(ctx context.Context, e PollServer, base rpc.FeedLog) Event {
	wait := time.Duration(0)
	if e.Wait {
		wait = rpc.MaxWait
	}
	e.Have.Changes, e.Have.Chain = !base.Empty(), base.ChainTag()
	r, err := m.conf.Servers.Feed(ctx, e.Server, e.Have, wait)
	ev := ServerSaid{Cell: r.Cell, Err: err}
	if err == nil {
		ev.Feed, ev.Err = m.open(base, r.Signed, r.Changes, e.Server)
	}
	if errors.Is(ev.Err, errNeedsWholeFeed) {
		return m.pollServer(ctx, e, rpc.FeedLog{})
	}
	return ev
}

// askPeer asks a member for the changes since base, and for the whole feed if they do not apply.
func (m *Member) askPeer(ctx context.Context, e AskPeer, base rpc.FeedLog) Event {
	e.Have.Changes, e.Have.Chain = !base.Empty(), base.ChainTag()
	r, err := m.conf.Peers.Feed(ctx, e.Peer, e.Have)
	ev := PeerSaid{Response: r, Err: err, Offered: e.Offered}
	if err == nil {
		ev.Feed, ev.Err = m.open(base, r.Signed, r.Changes, e.Peer.Name)
	}
	if errors.Is(ev.Err, errNeedsWholeFeed) {
		return m.askPeer(ctx, e, rpc.FeedLog{})
	}
	return ev
}

// open returns the verified feed of a response, or nil if it has none.
func (m *Member) open(base rpc.FeedLog, signed json.RawMessage, changes *rpc.FeedChanges, from string) (feed *rpc.Feed, err error) {
	var log rpc.FeedLog
	switch {
	case changes != nil && !base.Empty():
		if log, err = base.Apply(changes); err != nil {
			m.log.Debug("fetching all goals", "from", from, "error", err)
			return nil, errNeedsWholeFeed
		}
	case signed != nil:
		log, err = m.feedLog().Read(signed)
	default:
		return nil, nil
	}
	if err == nil {
		feed, err = m.conf.Verify(log)
	}
	if err != nil {
		m.log.Warn("rejected goals not signed by a server", "from", from, "error", err)
		return nil, fmt.Errorf("goals from %s: %w", from, err)
	}
	return feed, nil
}

func (m *Member) feedLog() rpc.FeedLog { return logOf(m.latest()) }

func logOf(feed *rpc.Feed) rpc.FeedLog {
	if feed == nil {
		return rpc.FeedLog{}
	}
	return feed.Log
}
