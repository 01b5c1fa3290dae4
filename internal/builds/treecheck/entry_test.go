package treecheck

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestEntryOf(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	for _, dir := range []string{"job/.cache/starling/bases", "job/home/.cache/starling/bases", "job/home/.cache/npm", "job/dist", "job2/bases"} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(os.Symlink("job", "link"), os.WriteFile("job/dist/index", nil, 0o644)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ folder, dir, want string }{
		{"job", "job/.cache/starling/bases", ".cache"},
		{"job", "job/home/.cache/starling/bases", "home/.cache/starling"},
		{"link", "job/.cache/starling/bases", ".cache"},
		{"job", "link/.cache/starling/bases", ".cache"},
		{"job/dist", "job/.cache/starling/bases", ""},
		{"job", "job2/bases", ""},
		{"job", "job/dist/.cache/starling/bases", ""},
	} {
		if got := EntryOf(c.folder, filepath.Join(root, c.dir)); got != c.want {
			t.Errorf("%s in %s: got %q, want %q", c.dir, c.folder, got, c.want)
		}
	}
	if got := EntryOf("..", ""); got != "" {
		t.Errorf("without a directory: %q", got)
	}
}
