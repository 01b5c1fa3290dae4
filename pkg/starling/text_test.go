package starling

import (
	"strings"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"
)

func TestClipKeepsTheEnd(t *testing.T) {
	log := "build failed: exit status 1\n" + strings.Repeat("compiling ü\n", 400) + "listen tcp :8080: bind: address already in use"
	got := Clip(log, MaxReasonBytes)
	if !strings.HasPrefix(got, "build failed: exit status 1\n") || !strings.HasSuffix(got, "\nlisten tcp :8080: bind: address already in use") {
		t.Errorf("the beginning or the end is gone: %q", got)
	}
	for _, c := range []struct {
		in   string
		n    int
		want string
	}{
		{"short", 5, "short"}, {"a\x00b\xffc", 9, "abc"}, {"0123456789abcdef", 11, "01 … cdef"},
		{"ääää", 3, "ä"}, {"ab", 0, ""},
	} {
		if got := Clip(c.in, c.n); got != c.want {
			t.Errorf("Clip(%q, %d) = %q, want %q", c.in, c.n, got, c.want)
		}
	}
}

func TestClipIsTextWithinItsBound(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, n := rapid.String().Draw(t, "s"), rapid.IntRange(0, 40).Draw(t, "n")
		got := Clip(s, n)
		if len(got) > n || !utf8.ValidString(got) {
			t.Fatalf("Clip(%q, %d) = %q of %d bytes", s, n, got, len(got))
		}
		if n >= 12 && len(got) < min(len(s), n)-6 && !strings.Contains(s, "\x00") {
			t.Fatalf("Clip(%q, %d) = %q: more is cut than need be", s, n, got)
		}
	})
}
