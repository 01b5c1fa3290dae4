package view

import "testing"

func TestEscapeControls(t *testing.T) {
	for text, want := range map[string]string{
		"\x1b[1;31mred\x1b[0m\tü\r\n": "\x1b[1;31mred\x1b[0m\tü\r\n",
		"\x1b]0;title\a\x1b[2J":       `\x1b]0;title\x07\x1b[2J`,
		"a\rb\b\u009b2J\x9b\x1b[3":    `a\x0db\x08\x9b2J` + "\ufffd" + `\x1b[3`,
	} {
		if got := EscapeControls(text); got != want {
			t.Errorf("%q: got %q", text, got)
		}
	}
}
