package placement

import (
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestCachesNeedNotKeepOldReleasesThatTheObjectStoreHas(t *testing.T) {
	l := newLeader(t)
	l.release(starling.DeploySpec{}, 7)
	l.round()
	l.stored.Set(map[starling.Digest]bool{{4}: true, {5}: true, {8}: true}, true)
	if got := l.wanted(); !slices.Equal(got, []byte{6, 7, 8}) {
		t.Errorf("wanted %v", got)
	}
	l.stored.Set(map[starling.Digest]bool{{4}: true}, true)
	if got := l.wanted(); !slices.Equal(got, []byte{5, 6, 7, 8}) {
		t.Errorf("after the store has lost one, wanted %v", got)
	}
}

func TestTheStoreIsUnknownUntilItIsListed(t *testing.T) {
	var b StoredBoard
	for _, listed := range []bool{false, true} {
		b.Set(nil, listed)
		if stored, known := b.Has(starling.Digest{1}); stored || known != listed {
			t.Errorf("listed: %t, stored: %t, known: %t", listed, stored, known)
		}
	}
}
