package applog

import (
	"bytes"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/telemetry/logtext"
)

const (
	maxErrorLineBytes = 320
	// An error outranks less specific ones for relatedWithin, and is reported for errorLifetime.
	relatedWithin = time.Minute
	errorLifetime = 15 * time.Minute
	// keptEndBytes is how much of a reason's end survives where it is shortened for display.
	keptEndBytes = 190
)

// errorLines keeps the first and the last line of the highest rank in a stream. Runtimes differ in which is the root cause.
type errorLines struct {
	current     []byte // the start of the unfinished line
	first, last []byte
	rank        logtext.Rank
	firstAt     time.Time
	lastAt      time.Time
}

func (e *errorLines) write(b []byte, now time.Time) {
	for part := range bytes.Lines(b) {
		e.current = append(e.current, part[:min(len(part), maxErrorLineBytes-len(e.current))]...)
		if part[len(part)-1] == '\n' {
			e.add(bytes.TrimRight(e.current, " \r\n"), now)
			e.current = e.current[:0]
		}
	}
}

func (e *errorLines) add(line []byte, now time.Time) {
	r := logtext.RankOf(line)
	if r == logtext.RankNoise || r < e.rank && (r == logtext.RankOrdinary || now.Sub(e.lastAt) < relatedWithin) {
		return
	}
	if r != e.rank || r == logtext.RankOrdinary || now.Sub(e.firstAt) >= errorLifetime {
		e.first, e.firstAt = append(e.first[:0], line...), now
	}
	e.last, e.lastAt, e.rank = append(e.last[:0], line...), now, r
}

// appendTo adds the lines to the last output, within maxTailBytes. They go at the end, which starling.Clip keeps.
func (e *errorLines) appendTo(tail string, now time.Time) string {
	if now.Sub(e.lastAt) >= errorLifetime {
		return tail
	}
	const label = "\nearlier output: "
	first, last := printable(bytes.TrimSpace(e.first)), printable(bytes.TrimSpace(e.last))
	end := func(n int) string { return tail[max(0, len(tail)-n):] }
	added := ""
	if first != last && !strings.Contains(end(maxTailBytes-maxErrorLineBytes-len(label)), first) {
		added = label + first
	}
	if added != "" || !strings.Contains(tail, last) || e.rank > logtext.RankOrdinary && !strings.Contains(end(max(keptEndBytes, len(last))), last) {
		added += label + last
	}
	return strings.ToValidUTF8(end(maxTailBytes-len(added)), "") + added
}
