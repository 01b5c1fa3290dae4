package manifestcodec

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func entries(seed uint64, n int) (b []byte) {
	rng := rand.New(rand.NewPCG(seed, 1))
	for i := range n {
		b = fmt.Appendf(b, `{"path":"node_modules/package-%04d/module-%d.js","kind":"file","mode":420,"size":%d},`, i/100, i, rng.IntN(60_000))
	}
	return b
}

func TestRoundTrip(t *testing.T) {
	small, large := entries(1, 2000), entries(1, starling.MaxFiles)
	for name, c := range map[string]struct {
		manifest, base []byte
		most           int
	}{
		"tiny":                 {[]byte("{}"), []byte("[]"), 20},
		"no base":              {small, nil, len(small) / 10},
		"unrelated base":       {small, []byte("other"), len(small) / 10},
		"all sizes differ":     {small, entries(2, 2000), len(small) / 10},
		"insertion in 17 MB":   {slices.Concat(large[:5000], []byte("new"), large[5000:]), large, 1000},
		"1 MB of 17 removed":   {large[1<<20:], large, 1000},
		"longer than the base": {large[:2*segmentBytes], small, segmentBytes / 5},
	} {
		data, err := Encode(c.manifest, c.base)
		if err != nil || len(data) > c.most {
			t.Errorf("%s: %d bytes, want at most %d: %v", name, len(data), c.most, err)
		}
		if got, err := Decode(data, c.base, starling.DigestOf(c.manifest)); err != nil || !bytes.Equal(got, c.manifest) {
			t.Errorf("%s: decoded %d bytes: %v", name, len(got), err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	base, manifest := entries(1, 5), entries(1, 6)
	for _, b := range [][]byte{nil, base} {
		data, err := Encode(manifest, b)
		if err != nil {
			f.Fatal(err)
		}
		for i := range data {
			f.Add(data[:i+1])
			f.Add(slices.Concat(data[:i], []byte{data[i] ^ 0x11}, data[i+1:]))
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if got, err := Decode(data, base, starling.DigestOf(manifest)); !errors.Is(err, starling.ErrCorrupt) && !bytes.Equal(got, manifest) {
			t.Errorf("got %q, %v", got, err)
		}
	})
}
