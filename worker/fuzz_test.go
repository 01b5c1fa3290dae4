package worker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// FuzzSubmoduleURL holds what a repository's .gitmodules says to the rules for repositories.
func FuzzSubmoduleURL(f *testing.F) {
	for _, s := range []string{"../lib.git", "git@git.example:a/lib.git", "https://git.example/a/lib", "../../../../x", "https://git.example/a%0Ab"} {
		f.Add(s)
	}
	c := &checkout{mirrors: &mirrors{git: &git{}}}
	f.Fuzz(func(t *testing.T, written string) {
		for _, parent := range []string{"https://ann:hunter2@git.example/a/web.git", "git@git.example:a/web.git"} {
			urls, _ := c.urlsOf(parent, written) // none, if it is refused
			for _, u := range urls {
				if err := checkRepoURL(u, false); err != nil {
					t.Errorf("%q below %s becomes %q: %v", written, parent, u, err)
				}
				if strings.Contains(u, "hunter2") && !strings.Contains(written, "hunter2") && !strings.HasPrefix(u+"/", "https://ann:hunter2@git.example/") {
					t.Errorf("%q takes the password to %s", written, u)
				}
			}
		}
	})
}

// FuzzPointer holds that no committed file names a place outside the mirror's objects.
func FuzzPointer(f *testing.F) {
	f.Add([]byte("version https://git-lfs.github.com/spec/v1\noid sha256:" + strings.Repeat("ab", 32) + "\nsize 12\n"))
	root, err := os.OpenRoot(f.TempDir())
	if err != nil {
		f.Fatal(err)
	}
	defer root.Close()
	f.Fuzz(func(t *testing.T, b []byte) {
		if err := root.WriteFile("large", b, 0o600); err != nil {
			t.Fatal(err)
		}
		if p, ok := readPointer(root, "large"); ok {
			if inside, err := filepath.Match("/m/lfs/objects/??/??/*", p.stored("/m")); err != nil || !inside || p.size < 0 {
				t.Errorf("%+v, %v", p, err)
			}
		}
	})
}

func FuzzGitsWords(f *testing.F) {
	f.Add("remote: Counting 1%\rremote: done\r\nfatal: no such ref\n")
	f.Add(strings.Repeat("ä", maxSaidBytes))
	f.Fuzz(func(t *testing.T, said string) {
		if got := tidy(said); len(got) > maxSaidBytes || strings.ContainsAny(got, "\r\n") {
			t.Errorf("%q is no short line", got)
		}
	})
}
