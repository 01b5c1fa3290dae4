package view

import (
	"slices"
	"strings"
	"testing"
)

var terminal, piped = Style{Terminal: true}, Style{Verbose: true}

func texts(lines []Line) (all []string) {
	for _, l := range lines {
		all = append(all, piped.Line(l))
	}
	return all
}

// wantOnlyPiped checks that released texts stay in pipes, and are gone from terminals.
func wantOnlyPiped(t *testing.T, shown, inPipe string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if strings.Contains(shown, part) || !strings.Contains(inPipe, part) {
			t.Errorf("%q must be in the pipe:\n%s\nand not on the terminal:\n%s", part, inPipe, shown)
		}
	}
}

func wantParts(t *testing.T, text string, parts ...string) {
	t.Helper()
	if i := slices.IndexFunc(parts, func(part string) bool { return !strings.Contains(text, part) }); i >= 0 {
		t.Errorf("no %q in:\n%s", parts[i], text)
	}
}
