package buildcache

import (
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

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
