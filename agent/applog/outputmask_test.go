package applog

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
)

func TestMaskWriterAtEverySplit(t *testing.T) {
	const text, want = "x abca abcabca token token-long aaaaaaaaa\n\xff\xfe\x01\x02 tok", "x *** ***bca *** *** ******a\n*** tok"
	for size := range len(text) {
		var out strings.Builder
		w := NewMaskWriter(&out, []byte("abca\ntoken\ntoken-long\naaaa\n\xff\xfe\x01\x02"))
		for part := range slices.Chunk([]byte(text), size+1) {
			if _, err := w.Write(part); err != nil || len(w.pending) >= len("token-long") {
				t.Fatalf("holds %q: %v", w.pending, err)
			}
		}
		if err := w.Close(); err != nil || out.String() != want {
			t.Errorf("writes of %d bytes: %q, %v", size+1, out.String(), err)
		}
	}
}

func TestScrubFileAcrossBlocks(t *testing.T) {
	path := filepath.Join(t.TempDir(), "output.log")
	for shift := range 8 {
		padding := strings.Repeat(".", scrubBlockBytes-1+shift)
		if err := errors.Join(os.WriteFile(path, []byte(padding+"sesame sesame"), 0o600), ScrubFile(path, []string{"sesame"})); err != nil {
			t.Fatal(err)
		}
		if got := strings.TrimPrefix(testapp.ReadFileOr(path, ""), padding); got != "****** ******" {
			t.Errorf("shift %d: %.40q", shift, got)
		}
	}
}
