package applog

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// FuzzOutputPlace goes on from places that are a true one with a part replaced.
func FuzzOutputPlace(f *testing.F) {
	const printed = "web | one\nworker | two\nweb | three\n"
	path := filepath.Join(f.TempDir(), "output.log")
	if err := os.WriteFile(path, []byte(printed), 0o600); err != nil {
		f.Fatal(err)
	}
	first := &Reader{Path: path}
	defer first.Close()
	if err := first.Tail(2); err != nil {
		f.Fatal(err)
	}
	good := first.Place()
	f.Add(uint8(0), uint8(0), "", "")
	f.Add(uint8(9), uint8(1), "-", "web")
	f.Fuzz(func(t *testing.T, at, cut uint8, with, process string) {
		from := min(int(at), len(good))
		r := &Reader{Path: path, Only: process}
		defer r.Close()
		found, err := r.Resume(good[:from] + with + good[min(len(good), from+int(cut)):])
		if err != nil && !starling.IsInvalid(err) {
			t.Fatal(err)
		}
		if !found {
			return
		}
		if text, _, err := r.Next(); err != nil || !strings.HasSuffix(printed, string(text)) || len(r.Sift(text)) > len(printed) {
			t.Errorf("%q, %v", text, err)
		}
	})
}
