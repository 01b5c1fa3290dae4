package cli

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// colour is an ECMA-48 SGR parameter. All have two digits, so that coloured table cells stay aligned.
type colour string

const (
	uncoloured colour = "39"
	bold       colour = "01"
	red        colour = "31"
	green      colour = "32"
	yellow     colour = "33"
	cyan       colour = "36"
)

// palette colours text if it is true. Colour must never be the only carrier of information.
type palette bool

// paletteOf enables colour if w is a terminal that supports it and NO_COLOR is not set.
func paletteOf(w io.Writer) palette {
	f, ok := w.(*os.File)
	return palette(ok && os.Getenv("NO_COLOR") == "" && canDraw(f))
}

func (p palette) paint(c colour, text string) string {
	if !p {
		return text
	}
	return "\x1b[" + string(c) + "m" + text + "\x1b[0m"
}

// value formats v on one line, and colours it if it is a notable phase or standing.
func (p palette) value(v any) string {
	c := uncoloured
	switch v {
	case starling.PhaseSucceeded:
		c = green
	case starling.PhaseFailed, starling.StandingRevoked:
		c = red
	case starling.PhaseCancelled, starling.PhaseAwaitingApproval, starling.StandingDraining:
		c = yellow
	}
	return p.paint(c, oneLine(fmt.Sprint(v)))
}

var (
	headingRE   = regexp.MustCompile(`[^\t\n]+`)
	storyLineRE = regexp.MustCompile(`^( *\+[0-9.]+s  )(\w+)`)
)

// header paints the tab-separated names of columns.
func (p palette) header(names string) string {
	return headingRE.ReplaceAllStringFunc(names, func(name string) string { return p.paint(bold, name) })
}

// storyLine colours the phase in a line of a deployment's timeline.
func (p palette) storyLine(line string) string {
	m := storyLineRE.FindStringSubmatch(line)
	if m == nil {
		return line
	}
	return m[1] + p.value(starling.Phase(m[2])) + line[len(m[0]):]
}

// failure colours the "starling:" and "hint:" prefixes of an error message.
func (p palette) failure(text string) string {
	text = strings.Replace(text, "starling:", p.paint(red, "starling:"), 1)
	return strings.Replace(text, "\nhint:", "\n"+p.paint(cyan, "hint:"), 1)
}
