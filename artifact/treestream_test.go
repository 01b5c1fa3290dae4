package artifact

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// writtenTree returns a complete, unfinished tree of three files, and its only chunk.
func writtenTree(t *testing.T) (*Tree, []byte) {
	t.Helper()
	noError := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	newRoot := func() *os.Root {
		root, err := os.OpenRoot(t.TempDir())
		noError(err)
		t.Cleanup(func() { noError(root.Close()) })
		return root
	}
	source, content := newRoot(), make([]byte, 3*70_000)
	_, err := rand.NewChaCha8([32]byte{}).Read(content)
	noError(err)
	for i, name := range []string{"a", "b", "c"} {
		noError(source.WriteFile(name, content[i*70_000:][:70_000], 0o644))
	}
	m, err := Pack(t.Context(), source, func(Piece) error { return nil })
	noError(err)
	tree, err := CreateTree(newRoot(), starling.Digest{1}, m)
	noError(err)
	t.Cleanup(func() { noError(tree.Close()) })
	noError(tree.WriteChunk(0, content))
	return tree, content
}

func TestStreamChunkYieldsOnlyCheckedBytes(t *testing.T) {
	tree, want := writtenTree(t)
	stream := func() (got []byte, last error) {
		for block, err := range tree.StreamChunk(0) {
			got, last = append(got, block...), err
		}
		return got, last
	}
	if got, err := stream(); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("intact: %d bytes, %v", len(got), err)
	}
	if err := tree.root.WriteFile("c", make([]byte, 70_000), 0o644); err != nil {
		t.Fatal(err)
	}
	if got, err := stream(); !errors.Is(err, starling.ErrCorrupt) || !bytes.Equal(got, want[:blockBytes]) || tree.Has(0) {
		t.Fatalf("damaged: %d bytes, %v, held: %v", len(got), err, tree.Has(0))
	}
}

func TestFinishedTreeClosesIdleFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tree, want := writtenTree(t)
		if err := tree.Finish(t.Context()); err != nil {
			t.Fatal(err)
		}
		if tree.StreamChunk(0) != nil {
			t.Error("a chunk that an app may have changed is streamed")
		}
		for range 2 {
			if got, err := tree.ReadChunk(0, nil); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("%d bytes, %v", len(got), err)
			}
			time.Sleep(time.Minute)
			synctest.Wait()
			if n := len(tree.files.open); n != 0 {
				t.Errorf("%d files are open", n)
			}
		}
	})
}
