package buildcache

import (
	"errors"
	"fmt"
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

func FuzzIndex(f *testing.F) {
	listing, store := new(Listing).Encode(), newMemory()
	store.chunks[starling.DigestOf(listing)] = listing
	f.Add(fmt.Appendf(nil, `{"app":"web","bytes":1,"listing":[{"digest":%q,"size":%d}]}`, starling.DigestOf(listing), len(listing)))
	f.Fuzz(func(t *testing.T, b []byte) {
		x, err := DecodeIndex(b, "web")
		if err != nil {
			return
		}
		if l, err := FetchListing(t.Context(), x, store); x.App != "web" || err == nil && len(l.Files) > 0 {
			t.Errorf("%+v lists %+v", x, l)
		}
	})
}
