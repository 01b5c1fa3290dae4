package view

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
		if got := EscapeControls(text); got != want {
			t.Errorf("%q: got %q", text, got)
		}
	}
}

func TestOneLineDropsControlCharacters(t *testing.T) {
	for text, want := range map[string]string{
		"a\r\nb\rc\n": "a; b; c", "output:\nx": "output: x", "a\tb \x1b[31mc": "a b c", "\x1f ~\x7f\u009f\u00a0\xff": " ~\u00a0",
	} {
		wantText(t, OneLine(text), want)
	}
}

func TestNumbersForPeople(t *testing.T) {
	for n, want := range map[int64]string{999: "999 B", 1000: "1.0 kB", 999_900: "999.9 kB", 1e6: "1.0 MB", 1e9: "1.0 GB", 1e12: "1.0 TB", 1e15: "1000.0 TB"} {
		wantText(t, HumanBytes(n), want)
	}
	for ms, want := range map[int64]string{1400: "1s", 9400: "9s", 11_000: "10s", 13_000: "15s", 114_000: "1m55s", 119_999: "2m0s", 120_000: "2m", 151_000: "3m"} {
		wantText(t, roughly(ms), want)
	}
	for d, want := range map[time.Duration]string{
		9600 * time.Millisecond: "10s", 70 * time.Second: "1m10s", 10 * time.Minute: "10m", time.Hour: "1h", 70 * time.Minute: "1h10m",
	} {
		wantText(t, shortTime(d), want)
	}
	wantText(t, Percent(1, 0), "-")
	wantText(t, Percent(1, 1), "100.0 %")
}

func TestNamesAreShortenedOnlyIfTheyDoNotFit(t *testing.T) {
	wantText(t, someNames([]string{"a", "b", "c"}), "a, b, c")
	wantText(t, someNames([]string{"a", "b", "c", "d"}), "a, b and 2 more")
	wantText(t, cutTo("äöü", 3), "äöü")
	wantText(t, cutTo("äöüß", 3), "äö…")
	wantText(t, fit("äöü", 3), "äöü")
	wantText(t, fit("abcdefghijkl", 11), "ab … ijkl")
}
