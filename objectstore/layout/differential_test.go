package layout

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/objectstore"
)

func TestDifferencesRebuildTheSnapshot(t *testing.T) {
	texts := []string{"a\nb\nc\nd\n", "", "d\nc\nb\na\n", "a\nx\nd\ny", "b\nb\n\n1 2 3\n\r\nc\n", strings.Repeat("long", 5000) + "\nc\n"}
	for i := range len(texts) * len(texts) {
		before, after := []byte(texts[i/len(texts)]), []byte(texts[i%len(texts)])
		must := func(err error) {
			if t.Helper(); err != nil {
				t.Fatal(err)
			}
		}
		content := func(text []byte) func(io.Writer) error {
			return func(w io.Writer) error {
				_, err := io.CopyBuffer(w, io.LimitReader(bytes.NewReader(text), int64(len(text))), make([]byte, 3))
				return err
			}
		}
		bucket, err := objectstore.Config{URL: "file://" + t.TempDir()}.Open(new(http.Transport))
		must(err)
		secret := []byte("secret")
		full, differential := Snapshot{"c/r/d/", 1, 1, KeyID(secret), 0}, Snapshot{"c/r/d/", 2, 2, KeyID(secret), 1}
		base, err := NewBase(full, content(before))
		must(err)
		must(full.Put(t.Context(), bucket, secret, content(before)))
		must(differential.Put(t.Context(), bucket, secret, base.Differences(content(after))))
		r, err := differential.Get(t.Context(), bucket, [][]byte{secret})
		must(err)
		if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, after) {
			t.Errorf("read %q, %v", got, err)
		}
	}
}
