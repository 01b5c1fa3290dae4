package artifact

import "testing"

func TestGitURI(t *testing.T) {
	for repo, want := range map[string]string{
		"git@git.example:a/b.git": "git+ssh://git@git.example/a/b.git", "https://git.example/a": "git+https://git.example/a", "/srv/my app": "git+file:///srv/my%20app",
	} {
		if got := gitURI(repo); got != want {
			t.Errorf("%s: got %s, want %s", repo, got, want)
		}
	}
}
