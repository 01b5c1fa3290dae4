package build

import (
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
