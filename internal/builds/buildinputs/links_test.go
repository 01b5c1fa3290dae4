package buildinputs

import (
	"strings"
	"testing"
)

func TestFollow(t *testing.T) {
	links := Links{Submodules: map[string]bool{"vendor/kit": true}, Symlinks: map[string]string{
		"app/file": "../conf/a", "app/dir": "../lib/", "lib/deep/more": "../../data", "library/other": "../no",
		"app/through": "../current/../notes", "current": "versions/2", "app/module": "../vendor/kit/src",
		"app/root": "..", "app/outside": "../../x", "app/absolute": "/etc/hosts", "app/loop": "loop",
	}}
	for link, want := range map[string]string{
		"app/file":     "app/file conf/a",
		"app/dir":      "app/dir data lib lib/deep/more",
		"app/through":  "app/through current versions/notes",
		"app/module":   "app/module vendor/kit",
		"app/root":     ". app/root",
		"app/outside":  "app/outside",
		"app/absolute": "app/absolute",
		"app/loop":     "app/loop",
	} {
		if got := strings.Join(links.Follow([]string{link}), " "); got != want {
			t.Errorf("%s: %s, want %s", link, got, want)
		}
	}
}
