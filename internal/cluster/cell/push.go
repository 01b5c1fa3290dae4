package cell

import (
	"bytes"
	"io"
	"net/http"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Pushed is the event of a verified feed that a server has sent because the cell is silent.
type Pushed struct{ Feed *rpc.Feed }

func (Pushed) event() {}

// pushed accepts the feed, announces it whether or not this member is a relay, and ends the backoff for calls to servers.
func (b *Brain) pushed(ev Pushed) {
	if b.accept(ev.Feed) && b.rank < 0 && b.place.Cell != "" {
		b.do(Announce{ev.Feed.Index})
	}
	b.up.at = time.Time{}
}

// servePush handles a feed pushed by a server. It also accepts an empty request, which servers use as a connection test.
func (m *Member) servePush(r *http.Request, caller starling.Identity) (any, error) {
	var res rpc.PushResponse
	m.mu.Lock()
	if m.feed != nil {
		res.Index = m.feed.Index
	}
	m.mu.Unlock()
	signed, err := io.ReadAll(r.Body)
	if signed = bytes.TrimSpace(signed); err != nil || len(signed) == 0 || string(signed) == "null" {
		return res, err
	}
	feed, err := m.open(rpc.FeedLog{}, signed, nil, caller.Name)
	if err != nil {
		return nil, err
	}
	m.step(Pushed{feed})
	return res, nil
}
