package view

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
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

func TestColoursMarkPhasesStandingsAndErrors(t *testing.T) {
	coloured := Style{Colour: true}
	for v, code := range map[any]string{
		starling.PhaseSucceeded: "32", starling.PhaseFailed: "31", starling.StandingRevoked: "31", starling.PhaseCancelled: "33",
		starling.PhaseAwaitingApproval: "33", starling.StandingDraining: "33", starling.PhaseQueued: "39", "failed": "39",
	} {
		wantText(t, coloured.value(v), fmt.Sprintf("\x1b[%sm%s\x1b[0m", code, v))
	}
	wantLines(t, coloured.Error("no", "yes"), "\x1b[31mstarling:\x1b[0m no", "\x1b[36mhint:\x1b[0m yes")
	wantLines(t, terminal.Error("no", ""), "starling: no")
	wantText(t, coloured.Bold("a"), "\x1b[01ma\x1b[0m")
	wantLines(t, coloured.Table("A\t", func(func(...any)) {}), "\x1b[01mA\x1b[0m  ")
}
