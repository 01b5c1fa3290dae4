// Package filetime chooses the one modification time that all files of an artifact get.
//
// Web servers make a file's ETag from its time and size, and Python validates bytecode by them. So two artifacts of an app
// must not share a time. But equal files must keep their time, because a new digest restarts the app.
package filetime

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Earlier is another artifact of the app.
type Earlier struct {
	Digest    starling.Digest
	Bytes     int64
	Time      int64 // 0: unknown, or its files have no time
	Displaced bool  // it may have been denied the preferred time, which a still earlier artifact then has
}

// Choose returns a time for m, in seconds since 1970: that of the first earlier artifact with the same files, else
// preferred if it is unused, else the first unused time from now. collides reports the last case.
func Choose(m *starling.Manifest, preferred, now int64, earlier []Earlier) (seconds int64, collides bool) {
	size := m.Bytes()
	for _, e := range earlier {
		same := *m
		if same.Time = e.Time; e.Time == 0 {
			same.Time = preferred // a lost artifact is built again
		}
		if e.Bytes == size && hasDigest(&same, e.Digest) {
			return same.Time, false
		}
	}
	if !slices.ContainsFunc(earlier, func(e Earlier) bool { return e.Displaced || e.Time == preferred && preferred != 0 }) {
		return preferred, false
	}
	for now == preferred || slices.ContainsFunc(earlier, func(e Earlier) bool { return e.Time == now }) {
		now++
	}
	return now, true
}

func hasDigest(m *starling.Manifest, d starling.Digest) bool {
	encoded, err := m.Encode()
	return err == nil && starling.DigestOf(encoded) == d // the caller's own Encode reports an error
}
