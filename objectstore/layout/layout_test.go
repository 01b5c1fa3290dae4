package layout

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func must(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

func bucketIn(t *testing.T, dir string) objectstore.Bucket {
	b, err := objectstore.Config{URL: "file://" + dir}.Open(nil)
	must(t, err)
	return b
}

func directory(n int64) Directory { return NewDirectory("c", "main", time.Unix(n, 0), 1) }

func TestRestoreAcceptsOnlyAnAuthenticSnapshot(t *testing.T) {
	b, ctx := bucketIn(t, t.TempDir()), t.Context()
	put := func(dir Directory, sequence uint64, secret, text string) Snapshot {
		s := Snapshot{dir, sequence, 1000 - int64(sequence), KeyID([]byte(secret)), 0} // the clock runs backwards
		must(t, s.Put(ctx, b, []byte(secret), func(w io.Writer) error { _, err := io.WriteString(w, text); return err }))
		return s
	}
	opens := func(from, want string) error {
		_, r, err := OpenNewest(ctx, b, "c", from, func(string) ([][]byte, error) { return [][]byte{[]byte("next"), []byte("ours")}, nil })
		if err != nil {
			return err
		}
		got, err := io.ReadAll(r)
		if string(got) != want {
			t.Errorf("from %q: %q, want %q", from, got, want)
		}
		return err
	}
	testenv.WantError(t, opens("", ""), starling.ErrNotFound, "no snapshot")
	put(directory(9), 50, "theirs", "another cluster of the same name")
	testenv.WantError(t, opens("", ""), starling.ErrNotFound, "the offline keys open none")
	old, newest := put(directory(1), 9, "ours", "old"), put(directory(1), 10, "ours", "the newest state")
	must(t, errors.Join(opens("", "the newest state"), opens(old.Key(), "old")))

	put(directory(2), 1, "ours", "a drill")
	testenv.WantError(t, opens("", ""), starling.ErrConflict, "several directories")
	must(t, opens(string(old.Dir), "the newest state"))

	replayed, err := b.Get(ctx, old.Key(), 1000, nil)
	must(t, err)
	data, err := b.Get(ctx, newest.Key(), 1000, nil)
	must(t, err)
	if _, err := gzip.NewReader(bytes.NewReader(data[len(snapshotMagic):])); err == nil || bytes.Contains(data, []byte("newest")) {
		t.Error("the snapshot is not encrypted")
	}
	flipped := slices.Clone(data)
	flipped[len(data)/2] ^= 1
	for _, bad := range [][]byte{replayed, flipped, data[:len(data)-1], data[:len(snapshotMagic)+1], nil} {
		must(t, b.Put(ctx, newest.Key(), bad))
		testenv.WantError(t, opens(string(old.Dir), ""), starling.ErrCorrupt, "damaged")
	}
	put(old.Dir, 11, "rotated and not saved", "")
	testenv.WantError(t, opens(string(old.Dir), ""), starling.ErrConflict, "offline folder lacks")
}

func TestReaderSkipsBadCopies(t *testing.T) {
	b, ctx := bucketIn(t, t.TempDir()), t.Context()
	index, envelope, chunk := Ref{Index, starling.Digest{1}, 1}, Ref{Chunk, starling.Digest{2}, 2}, Ref{Chunk, starling.DigestOf([]byte("good")), 3}
	for n, text := range []string{"bad", "good", "bad"} {
		d := directory(int64(n))
		must(t, errors.Join(b.Put(ctx, d.Key(envelope), []byte(text)), b.Put(ctx, d.Key(chunk), []byte(text)), PutList(ctx, b, d.Key(index), []Ref{envelope, chunk})))
	}
	must(t, b.Put(ctx, directory(5).Key(index), []byte(listMagic)))
	r := &Reader{Bucket: b, Cluster: "c", Verify: func(envelope []byte, _ starling.Digest) (*starling.Manifest, error) {
		if string(envelope) != "good" {
			return nil, starling.ErrForbidden
		}
		return &starling.Manifest{}, nil
	}}
	manifest, err := r.Manifest(ctx, index.Digest)
	must(t, err)
	if data, err := r.Chunk(ctx, index.Digest, chunk.Digest, nil); string(manifest) != "good" || string(data) != "good" {
		t.Errorf("manifest %q, chunk %q: %v", manifest, data, err)
	}
	_, err = r.Manifest(ctx, starling.Digest{7})
	testenv.WantError(t, err, starling.ErrNotFound, "")
}
