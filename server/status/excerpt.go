package status

import (
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/telemetry/logtext"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// excerpt keeps the line that most likely explains a failure, with the stack frames that follow it. Among lines of equal
// rank, it prefers the first machine, and that machine's last line.
type excerpt struct {
	until time.Time
	from  starling.MachineName
	rank  logtext.Rank
	lines []string
	open  bool // the previous line was kept
}

// add takes output whose lines start with their time.
func (e *excerpt) add(o *starling.Output) {
	from := starling.MachineName{Region: o.Region, Node: o.Machine}
	for line := range strings.Lines(logtext.WithoutColours(o.Text)) {
		stamp, text, _ := strings.Cut(strings.TrimRight(line, " \r\n"), " ")
		if at, err := time.Parse(time.RFC3339, stamp); err != nil || at.After(e.until) {
			continue // it may be from another release
		}
		text = starling.Clip(text, maxExcerptLineBytes)
		switch rank := logtext.RankOf([]byte(text)); {
		case rank > e.rank, rank == e.rank && from == e.from:
			e.from, e.rank, e.lines, e.open = from, rank, []string{text}, true
		case e.open && from == e.from && strings.TrimLeft(text, " \t") != text:
			e.addFrame(text)
		default:
			e.open = false
		}
	}
}

// addFrame adds a line that belongs to the error, or a mark in its place.
func (e *excerpt) addFrame(text string) {
	if len(e.lines) < maxExcerptLines && !logtext.IsNoise(text) {
		e.lines = append(e.lines, text)
	} else if e.lines[len(e.lines)-1] != starling.CutMark {
		e.lines = append(e.lines, starling.CutMark)
	}
}
