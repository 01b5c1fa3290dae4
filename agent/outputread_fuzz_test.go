package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling"
)

// FuzzOutputPlace goes on from places that are a true one with a part replaced.
func FuzzOutputPlace(f *testing.F) {
	const printed = "web | one\nworker | two\nweb | three\n"
	path := filepath.Join(f.TempDir(), outputName)
	if err := os.WriteFile(path, []byte(printed), 0o600); err != nil {
		f.Fatal(err)
	}
	first := &outputReader{path: path}
	defer first.close()
	if err := first.tail(2); err != nil {
		f.Fatal(err)
	}
	good := first.place()
	f.Add(uint8(0), uint8(0), "", "")
	f.Add(uint8(9), uint8(1), "-", "web")
	f.Fuzz(func(t *testing.T, at, cut uint8, with, process string) {
		from := min(int(at), len(good))
		r := &outputReader{path: path, only: process}
		defer r.close()
		found, err := r.resume(good[:from] + with + good[min(len(good), from+int(cut)):])
		if err != nil && !starling.IsInvalid(err) {
			t.Fatal(err)
		}
		if !found {
			return
		}
		if text, _, err := r.next(); err != nil || !strings.HasSuffix(printed, string(text)) || len(r.sift(text)) > len(printed) {
			t.Errorf("%q, %v", text, err)
		}
	})
}
