package fleet

import (
	"encoding/json"
	"sync"
	"sync/atomic"

	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

// machineFeed holds the feed of the region's machines, which is signed once for all of them. Every server has one, so
// that machines get goals while there is no leader. The feed's index is that of the state, so all its content must come
// from the state, including the region's servers and caches.
type machineFeed struct {
	mu      sync.Mutex
	latest  *signedFeed      // nil: nothing yet
	changed broadcast.Signal // when the feed or any cell changes

	serversAt atomic.Uint64 // see reconnect.Feed
}

// wholeFeedsAtOnce is the size of a server's rpc.FeedSlots.
const wholeFeedsAtOnce = 2

// signedFeed is one edition.
type signedFeed struct {
	edition rpc.Edition
	log     rpc.FeedLog
	whole   func() (json.RawMessage, error) // encodes it once, on demand
}

// GoalBytes returns the size of the newest feed.
func (s *Service) GoalBytes() int {
	s.feed.mu.Lock()
	defer s.feed.mu.Unlock()
	if s.feed.latest == nil {
		return 0
	}
	return s.feed.latest.log.Size()
}

func (f *machineFeed) publish(edition rpc.Edition, log rpc.FeedLog, by cell.Signer) {
	log = cell.SignLog(log, by)
	s := &signedFeed{edition, log, sync.OnceValues(log.Encode)}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.latest = s
	f.changed.Notify()
}

// newer returns the feed, or its changes, if it is newer than the one that a relay has, and a channel that
// is closed at the next change.
func (f *machineFeed) newer(have rpc.FeedCursor) (r rpc.FeedResponse, changed <-chan struct{}, err error) {
	f.mu.Lock()
	s, changed := f.latest, f.changed.Next()
	f.mu.Unlock()
	if s == nil || s.edition.Compare(have.Edition()) <= 0 {
		return r, changed, nil
	}
	if r.Changes = s.log.Since(have); r.Changes == nil {
		r.Signed, err = s.whole()
	}
	return r, changed, err
}
