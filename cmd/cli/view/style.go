package view

import (
	"fmt"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Style describes where text is shown. The zero value is for a pipe.
type Style struct {
	Terminal      bool // people read it, so it may differ from the released text
	Colour        bool // never the only carrier of information
	Verbose       bool // results include timings, transferred bytes and log indexes
	Rows, Columns int  // 0: unknown
}

// choose returns plain on a terminal. A pipe gets released, the wording of an earlier release, which scripts may match.
func (s Style) choose(released, plain string) string {
	if s.Terminal {
		return plain
	}
	return released
}

// reasonLine puts a reason on one line.
func (s Style) reasonLine(reason string) string {
	return OneLine(s.choose(reason, starling.Headline(reason)))
}

// sampleLine puts a machine's problem on one line.
func (s Style) sampleLine(f *starling.FailureSample) string {
	return OneLine(s.choose(f.Reason, f.Failure().Headline()))
}

// indented indents a reason's further lines on a terminal, so that an app's output is not taken for Starling's.
func (s Style) indented(reason string) string {
	return strings.ReplaceAll(reason, "\n", s.choose("\n", "\n    "))
}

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

func (s Style) paint(c colour, text string) string {
	if !s.Colour {
		return text
	}
	return "\x1b[" + string(c) + "m" + text + "\x1b[0m"
}

// value formats v on one line, and colours it if it is a notable phase or standing.
func (s Style) value(v any) string {
	c := uncoloured
	switch v {
	case starling.PhaseSucceeded:
		c = green
	case starling.PhaseFailed, starling.StandingRevoked:
		c = red
	case starling.PhaseCancelled, starling.PhaseAwaitingApproval, starling.StandingDraining:
		c = yellow
	}
	return s.paint(c, OneLine(fmt.Sprint(v)))
}

// Error formats a command's error. hint may be empty.
func (s Style) Error(text, hint string) string {
	text = s.paint(red, "starling:") + " " + text + "\n"
	if hint == "" {
		return text
	}
	return text + s.paint(cyan, "hint:") + " " + hint + "\n"
}

// Bold emphasizes text.
func (s Style) Bold(text string) string { return s.paint(bold, text) }
