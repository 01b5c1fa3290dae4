package cli

import (
	"testing"
	"time"
)

func TestEscapeControls(t *testing.T) {
	for text, want := range map[string]string{
		"\x1b[1;31mred\x1b[0m\tü\r\n": "\x1b[1;31mred\x1b[0m\tü\r\n",
		"\x1b]0;title\a\x1b[2J":       `\x1b]0;title\x07\x1b[2J`,
		"a\rb\b\u009b2J\x9b\x1b[3":    `a\x0db\x08\x9b2J` + "\ufffd" + `\x1b[3`,
	} {
		if got := escapeControls(text); got != want {
			t.Errorf("%q: got %q", text, got)
		}
	}
}

func TestParseSince(t *testing.T) {
	now := time.Date(2026, 12, 24, 18, 0, 0, 0, time.UTC)
	for _, text := range []string{"1d", "2026-12-23T19:00:00+01:00"} {
		if got, err := parseSince(text, now); err != nil || !got.Equal(now.AddDate(0, 0, -1)) {
			t.Errorf("%s: got %s, %v", text, got, err)
		}
	}
	if _, err := parseSince("yesterday", now); err == nil {
		t.Error("yesterday was accepted")
	}
}
