package workers

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Of two requests that came one after the other the first may be noted last.
func TestHeartbeatsNotedOutOfOrder(t *testing.T) {
	b, at := NewHeartbeats(), time.Unix(1000, 0)
	b.Beat("d1", 7, at.Add(time.Second))
	b.Beat("d1", 7, at)
	b.Beat("d1", 6, at.Add(time.Minute))
	if got := b.LastBeat("d1", 7); !got.Equal(at.Add(time.Second)) {
		t.Errorf("heard at %s", got)
	}
	b.Beat("d1", 8, at)
	if got := b.LastBeat("d1", 8); !got.Equal(at) {
		t.Errorf("the next lease was heard at %s", got)
	}
}

func TestAnOfferNeedsAHeartbeatWithinThreeSeconds(t *testing.T) {
	const lease = 7
	b, at := NewHeartbeats(), time.Unix(1000, 0)
	revokeAfter := func(age time.Duration) []string { return b.RevokeLate(at.Add(age).Sub) }
	b.Beat("silent-0", lease, at) // the grant itself
	var silent []string
	for i := range 10 {
		silent = append(silent, fmt.Sprint("silent-", i))
		b.Offer(silent[i], lease, at)
	}
	for _, key := range []string{"prompt", "noted-early", "old-heartbeat"} {
		b.Offer(key, lease, at)
	}
	b.Beat("prompt", lease, at.Add(time.Second))
	b.Offer("prompt", lease-1, at)
	b.Beat("noted-early", lease, at.Add(-time.Second))
	b.Beat("old-heartbeat", lease-1, at)
	if got := revokeAfter(3 * time.Second); len(got) > 0 || b.Revoked("silent-0", lease) {
		t.Errorf("revoked after 3 s: %v", got)
	}
	if got := revokeAfter(3*time.Second + 1); !slices.Equal(got, append([]string{"old-heartbeat"}, silent...)) {
		t.Errorf("revoked later: %v", got)
	}
	b.Beat("silent-0", lease, at.Add(time.Minute))
	if !b.Revoked("silent-0", lease) || b.Revoked("silent-0", lease+1) {
		t.Error("want the late lease to stay revoked, and no other")
	}
}

func TestOnlyHeartbeatsOfPresentLeasesCount(t *testing.T) {
	const lease = 7
	b, at := NewHeartbeats(), time.Unix(1000, 0)
	for _, id := range []string{"building", "requeued", "built"} {
		b.Beat(id, lease, at.Add(-time.Second))
		b.Beat(id, lease, at)
	}
	got := b.LastHeard(BuildLeases([]*starling.Deployment{
		{ID: "built", Phase: starling.PhaseReplicating, Lease: lease},
		{ID: "requeued", Phase: starling.PhaseBuilding, Lease: lease + 1},
		{ID: "unheard", Phase: starling.PhaseBuilding},
		{ID: "building", Phase: starling.PhaseBuilding, Lease: lease},
	}))
	if !maps.Equal(got, map[string]time.Time{"building": at}) || !b.LastBeat("requeued", lease+1).IsZero() {
		t.Errorf("heard: %v", got)
	}
	if b.LastBeat("building", lease) != at || !b.LastBeat("built", lease).IsZero() {
		t.Error("want only the finished build forgotten")
	}
}
