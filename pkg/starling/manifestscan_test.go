package starling

import (
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func checkScan(t testing.TB, b []byte) (scanned bool) {
	got, ok := scanManifest(b)
	var want Manifest
	if ok && (json.Unmarshal(b, &want) != nil || !reflect.DeepEqual(got, want)) {
		t.Fatalf("%q: got %#v, want %#v", b, got, want)
	}
	return ok
}

func FuzzScanManifest(f *testing.F) {
	for _, m := range []Manifest{{}, {Files: []File{}, Chunks: []Chunk{}}, {
		Version: 1, Chunker: "c", Time: MaxManifestTime, Chunks: []Chunk{{DigestOf(nil), 7}, {}},
		Files: []File{{Path: "a", Kind: KindFile, Mode: 1 << 31, Size: 7}, {Path: "é<\"\\", Kind: KindSymlink, Link: "a"}},
	}} {
		b, err := m.Encode()
		if err != nil || !checkScan(f, b) {
			f.Fatalf("%s is not scanned: %v", b, err)
		}
		f.Add(b)
		for i := range b {
			checkScan(f, b[:i])
			for edit := range strings.SplitSeq("|0|9|-|.|,|\"|\\|]|}| |\n|\xff|99999999999999999999", "|") {
				checkScan(f, slices.Concat(b[:i], []byte(edit), b[i+1:]))
				checkScan(f, slices.Concat(b[:i+1], []byte(edit), b[i+1:]))
			}
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) { checkScan(t, b) })
}

// Names such as "a.b" sort between "a" and "a/b".
func TestOnlyDirectoriesContainEntries(t *testing.T) {
	paths := []string{"a", "a-", "a--", "a-/a", "a.b", "a/a", "a/a-", "a/a/a", "a/b/c", "aa", "aa/a", "b/a"}
	rng := rand.New(rand.NewPCG(1, 1))
	for range 5000 {
		m, valid := Manifest{Version: ManifestVersion}, true
		for _, p := range paths {
			if kind := []FileKind{"", "", KindDir, KindFile}[rng.IntN(4)]; kind != "" {
				valid = valid && !slices.ContainsFunc(m.Files, func(f File) bool { return f.Kind != KindDir && strings.HasPrefix(p, f.Path+"/") })
				m.Files = append(m.Files, File{Path: p, Kind: kind})
			}
		}
		if err := m.Validate(); (err == nil) != valid {
			t.Fatalf("%v: %v", m.Files, err)
		}
	}
}
