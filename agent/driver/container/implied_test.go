package container

import (
	"archive/tar"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/testenv/testdisk"
	"github.com/starlingdeploy/starling/internal/testenv/testimage"
)

// layerOf has a directory for each name that ends with a slash, and a file for each other.
func layerOf(owner int, names string) []byte {
	var entries []testimage.Entry
	for name := range strings.FieldsSeq(names) {
		h := tar.Header{Name: name, Mode: 0o1770, Uid: owner, Gid: owner}
		if strings.HasSuffix(name, "/") {
			h.Typeflag, h.PAXRecords = tar.TypeDir, map[string]string{"SCHILY.xattr.user.a": "x"}
		}
		entries = append(entries, testimage.Entry{Header: h})
	}
	return testimage.Layer(entries...)
}

func TestImpliedDirectoriesKeepTheMetadataOfLowerLayers(t *testing.T) {
	s := storeOn(t, testdisk.New(t, "ext4"))
	middle := layerOf(9, "tmp/a .wh.deleted")
	top := layerOf(9, "./tmp/deep/b deleted/a .wh.replaced replaced/a opaque/.wh..wh..opq opaque/deep/a late/a late/ file/a new/a")
	for owner := 1; owner <= 4; owner++ { // the images share their upper layers
		r := newRelease(t, 1, layerOf(owner, "tmp/ tmp/deep/ deleted/ replaced/ opaque/ opaque/deep/ late/ file"), middle, top)
		must(t, r.unpack(t.Context(), s))
		const untouched = "700 -1:-1 "
		inherited := fmt.Sprintf("1770 %d:%[1]d x", owner)
		if owner == 3 { // 0.4.0 stored it, and it restarts
			must(t, errors.Join(os.RemoveAll(filepath.Join(s.Dir, impliedDir)), r.unpack(t.Context(), s)))
			inherited = untouched
		}
		want := map[string]string{
			"tmp": inherited, "tmp/deep": inherited, "opaque": inherited,
			"deleted": untouched, "replaced": untouched, "opaque/deep": untouched, "late": untouched, "file": untouched, "new": untouched,
		}
		o, root := order{Store: s.Dir}, filepath.Join(s.Dir, fmt.Sprint("root", owner))
		for _, id := range slices.Backward(r.DiffIDs) {
			o.Layers = append(o.Layers, id.Encoded())
		}
		for name := range want {
			dir := filepath.Join(root, name)
			must(t, errors.Join(os.MkdirAll(dir, 0o700), os.Chown(dir, IDs.First-1, IDs.First-1)))
		}
		must(t, o.restoreImplied(root))
		for name := range want {
			if got := metadataOf(t, filepath.Join(root, name)); got != want[name] {
				t.Errorf("image %d: %s has %q, want %q", owner, name, got, want[name])
			}
		}
	}
	keep(t, s)
	if left, err := os.ReadDir(filepath.Join(s.Dir, impliedDir)); err != nil || len(left) > 0 {
		t.Errorf("records remain: %v, %v", left, err)
	}
}

func metadataOf(t *testing.T, dir string) string {
	var st unix.Stat_t
	must(t, unix.Stat(dir, &st))
	value := make([]byte, 8)
	n, err := unix.Getxattr(dir, "user.a", value)
	if !errors.Is(err, unix.ENODATA) {
		must(t, err)
	}
	return fmt.Sprintf("%o %d:%d %s", st.Mode&0o7777, int(st.Uid)-IDs.First, int(st.Gid)-IDs.First, value[:max(n, 0)])
}
