package cell

import (
	"encoding/json"
	"reflect"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A large feed is saved at most every keepEvery while only deployments advance. The agent saves the goals of its own
// apps separately, and ignores older ones.
const (
	largeFeedBytes = 64 << 10
	keepEvery      = 10 * time.Second
)

// feedKeeper decides when the newest feed is saved.
type feedKeeper struct {
	save    func(json.RawMessage) // nil: feeds are not saved
	saved   *rpc.Feed
	savedAt time.Time
	delayed *rpc.Feed // the last one that was found not to be urgent
}

// offer saves a feed, or returns the time at which to offer it again.
func (k *feedKeeper) offer(feed *rpc.Feed, signed json.RawMessage, now time.Time) (again time.Time) {
	if feed == k.saved {
		return time.Time{}
	}
	due := k.savedAt.Add(keepEvery)
	if now.Before(due) && len(signed) >= largeFeedBytes && (feed == k.delayed || onlyDeploymentsDiffer(*k.saved, *feed)) {
		k.delayed = feed
		return due
	}
	k.flush(feed, signed)
	k.savedAt = now
	return time.Time{}
}

// flush saves a feed, unless it has been saved.
func (k *feedKeeper) flush(feed *rpc.Feed, signed json.RawMessage) {
	if feed != k.saved && k.save != nil {
		k.save(signed)
	}
	k.saved = feed
}

// onlyDeploymentsDiffer reports whether two feeds have the same apps and targets, and say the same about nodes.
func onlyDeploymentsDiffer(a, b rpc.Feed) bool {
	sameApps := slices.EqualFunc(a.Goals, b.Goals, func(x, y *starling.Goal) bool {
		return x == y || x != nil && y != nil &&
			x.App == y.App && x.Deleted == y.Deleted && x.Lineage == y.Lineage && x.Deploy.Targets == y.Deploy.Targets
	})
	a.Index, a.At, a.Goals = b.Index, b.At, b.Goals
	return sameApps && reflect.DeepEqual(a, b)
}
