package starling

import (
	"errors"
	"reflect"
	"testing"
)

func TestJoinArchs(t *testing.T) {
	tree := func(content string) *Manifest {
		return &Manifest{
			Version: ManifestVersion, Files: []File{{Path: "app", Kind: KindFile, Size: int64(len(content))}, {Path: "link", Kind: KindSymlink, Link: "app"}},
			Chunks: []Chunk{{DigestOf([]byte(content)), len(content)}},
		}
	}
	trees := map[string]*Manifest{"amd64": tree("x86"), "arm64": tree("aarch64")}
	all, err := JoinArchs(trees)
	if err != nil {
		t.Fatal(err)
	}
	for arch, want := range trees {
		if got, err := all.ForArch(arch); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v", arch, got, err)
		}
	}
	if _, err := all.ForArch("s390x"); !errors.Is(err, ErrWrongArch) {
		t.Errorf("got %v", err)
	}
	all.Chunks = []Chunk{{DigestOf(nil), 10}}
	if _, err := all.ForArch("arm64"); !errors.Is(err, ErrWrongArch) {
		t.Errorf("a chunk spans both trees: %v", err)
	}
}
