package cli

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// colour is a parameter of ECMA-48's SGR. All have two digits, so that painted cells of a table grow alike.
type colour string

const (
	uncoloured colour = "39"
	bold       colour = "01"
	red        colour = "31"
	green      colour = "32"
	yellow     colour = "33"
	cyan       colour = "36"
)

// palette paints text, if it is true. Colour never says what the words do not.
type palette bool

// paletteOf paints for a terminal that can show it, unless NO_COLOR is set.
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

// value writes v on one line, in the colour of the state that it is.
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

// storyLine paints the word of a story's line that says what happened.
func (p palette) storyLine(line string) string {
	m := storyLineRE.FindStringSubmatch(line)
	if m == nil {
		return line
	}
	return m[1] + p.value(starling.Phase(m[2])) + line[len(m[0]):]
}

// failure paints what told returns.
func (p palette) failure(text string) string {
	text = strings.Replace(text, "starling:", p.paint(red, "starling:"), 1)
	return strings.Replace(text, "\nhint:", "\n"+p.paint(cyan, "hint:"), 1)
}
