package buildcache

import (
	"errors"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAListingIsNoLargerThanItsIndexSays(t *testing.T) {
	f, store := newFolder(t), newMemory()
	f.write("a", "12345")
	parts, err := StoreListing(t.Context(), f.save(nil, store).Listing, store)
	if err != nil {
		t.Fatal(err)
	}
	for said, want := range map[int64]error{5: nil, 4: starling.ErrCorrupt} {
		if _, err := FetchListing(t.Context(), &Index{Listing: parts, Bytes: said}, store); !errors.Is(err, want) {
			t.Errorf("an index of %d bytes: %v", said, err)
		}
	}
}
