package fleet

import (
	"encoding/json"
	"sync"

	"github.com/starlingdeploy/starling/internal/broadcast"
	"github.com/starlingdeploy/starling/internal/cell"
	"github.com/starlingdeploy/starling/internal/rpc"
)

// machineFeed holds what the region's machines are told, signed once for all. Every
// server has one, so that goals come through while there is no leader. Its index is the
// state's, so all that it tells must be in the state, the region's servers and caches too.
type machineFeed struct {
	mu      sync.Mutex
	latest  *signedFeed      // nil: nothing yet
	changed broadcast.Signal // when the feed or any cell changes
}

// signedFeed is one edition.
type signedFeed struct {
	edition rpc.Edition
	log     rpc.FeedLog
	whole   func() (json.RawMessage, error) // encodes it once, on demand
}

func (f *machineFeed) publish(edition rpc.Edition, log rpc.FeedLog, by cell.Signer) {
	s := &signedFeed{edition: edition, log: cell.SignLog(log, by)}
	s.whole = sync.OnceValues(s.log.Encode)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.latest = s
	f.changed.Notify()
}

// newer returns the feed, or its changes, if it is newer than the one that a relay has, and a channel that
// is closed when that may be otherwise.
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
