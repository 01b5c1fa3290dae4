package starling

import (
	"strings"
	"testing"
)

func TestCheckRef(t *testing.T) {
	for _, s := range []string{"main", "v1.2", "refs/heads/main", "release/2026-01", "feature/ü", "HEAD", "4f2a9c1", "refs/tags/v1", strings.Repeat("a", 255)} {
		if err := CheckRef(s); err != nil {
			t.Errorf("%q: %v", s, err)
		}
	}
	for _, s := range []string{
		"", "-x", "--upload-pack=sh", "a..b", "a b", "a~1", "a^", "a:b", "a?", "a*", "[a", `a\b`, "a\nb", "a\x00", "a\x7f", "/a", "a/", "a//b", ".a", "a/.b",
		"a.lock", "a.lock/b", "a.", "@", "main@{1}", "a\xff", strings.Repeat("a", 256),
	} {
		if err := CheckRef(s); !IsInvalid(err) {
			t.Errorf("%q: %v", s, err)
		}
	}
}
