package applog

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/telemetry/logtext"
)

// Bounds of what is remembered of a stream.
const (
	maxRecentLines   = 48
	maxKeptLineBytes = 1024 // half from each end of a longer line
	maxErrors        = 5
	maxLinesBefore   = 12 // an error
	maxLinesAfter    = 32 // an error
)

const (
	// Errors within chainWithin of the leading one belong to the same failure.
	chainWithin = 2 * time.Second
	// An error outranks less specific ones for relatedWithin, and is reported for errorLifetime.
	relatedWithin = time.Minute
	errorLifetime = 15 * time.Minute
)

// errorLines keeps a stream's last lines, and its lines of the highest rank with those around them. Lines are numbered from 0.
// It sees every line that an app prints, so it copies only those that an error needs after they have ceased to be recent.
type errorLines struct {
	current  []byte // the unfinished line
	count    int    // of finished lines
	recent   [maxRecentLines][]byte
	older    map[int][]byte
	previous logtext.Rank // of the last finished line

	rank   logtext.Rank
	errors []errorLine // of that rank, in the order of their first appearance
	lead   int         // the index of the error that is shown first
}

// errorLine is the latest appearance of an error.
type errorLine struct {
	number int
	at     time.Time
	since  time.Time // its first appearance
}

func (e *errorLines) write(b []byte, now time.Time) {
	const half, mark = maxKeptLineBytes / 2, " … "
	for part := range bytes.Lines(b) {
		if len(part) > 2*maxKeptLineBytes { // its middle would only enlarge the buffer
			e.current = append(append(e.current, part[:maxKeptLineBytes]...), part[len(part)-half:]...)
		} else {
			e.current = append(e.current, part...)
		}
		if len(e.current) > maxKeptLineBytes+len(mark) {
			e.current = slices.Replace(e.current, half, len(e.current)-half, []byte(mark)...)
		}
		if part[len(part)-1] == '\n' {
			e.finishLine(now)
		}
	}
}

// finished returns a copy in which the unfinished line has ended. The copy must not be written to.
func (e *errorLines) finished(now time.Time) *errorLines {
	c := *e
	c.errors, c.older = slices.Clone(e.errors), maps.Clone(e.older)
	c.finishLine(now)
	return &c
}

func (e *errorLines) finishLine(now time.Time) {
	line := bytes.TrimRight(e.current, " \t\r\n")
	if len(line) == 0 {
		e.current = e.current[:0]
		return
	}
	slot := &e.recent[e.count%maxRecentLines]
	if leaving := e.count - maxRecentLines; leaving >= 0 && e.needs(leaving) {
		if e.older == nil {
			e.older = map[int][]byte{}
		}
		e.older[leaving] = bytes.Clone(*slot)
	}
	*slot, e.current = line, (*slot)[:0]
	e.count++
	if e.previous == logtext.RankError && logtext.IsFrame(line) { // only a thrown error has a stack
		e.note(e.count-2, logtext.RankException, now)
	}
	e.previous = logtext.RankOf(line)
	e.note(e.count-1, e.previous, now)
}

// line returns nil for a line that is not kept.
func (e *errorLines) line(number int) []byte {
	if number < max(0, e.count-maxRecentLines) || number >= e.count {
		return e.older[number]
	}
	return e.recent[number%maxRecentLines]
}

func (e *errorLines) needs(number int) bool {
	return slices.ContainsFunc(e.errors, func(x errorLine) bool { return number >= x.number-maxLinesBefore && number <= x.number+maxLinesAfter })
}

// note records a line if no recent one outranks it. Below RankError, the last line is the most likely to explain a failure.
func (e *errorLines) note(number int, r logtext.Rank, now time.Time) {
	recent := slices.ContainsFunc(e.errors, func(x errorLine) bool { return now.Sub(x.at) < relatedWithin })
	if r == logtext.RankNoise || r < e.rank && (r == logtext.RankOrdinary || recent) {
		return
	}
	if r != e.rank || r < logtext.RankError {
		e.rank, e.errors = r, e.errors[:0]
	}
	line := e.line(number)
	i := slices.IndexFunc(e.errors, func(x errorLine) bool { return equalButDigits(e.line(x.number), line) })
	leads := len(e.errors) == 0 || logtext.NamesCause(line)
	if i < 0 {
		leads = leads || now.Sub(e.errors[e.lead].since) >= chainWithin
		e.makeRoom()
		i, e.errors = len(e.errors), append(e.errors, errorLine{since: now})
	} else { // a chain may repeat, as it does for each health check
		leads = leads || now.Sub(e.errors[e.lead].at) >= chainWithin
	}
	if e.errors[i].number, e.errors[i].at = number, now; leads {
		e.lead = i
	}
	maps.DeleteFunc(e.older, func(number int, _ []byte) bool { return !e.needs(number) })
}

// makeRoom forgets the oldest error except the first and the leading one.
func (e *errorLines) makeRoom() {
	if len(e.errors) < maxErrors {
		return
	}
	drop := 1
	if e.lead == drop {
		drop++
	} else if e.lead > drop {
		e.lead--
	}
	e.errors = slices.Delete(e.errors, drop, drop+1)
}

// equalButDigits reports whether two lines differ at most in their numbers, such as times and IDs.
func equalButDigits(a, b []byte) bool {
	const digits = "0123456789"
	for len(a) > 0 && len(b) > 0 {
		if a[0] >= '0' && a[0] <= '9' && b[0] >= '0' && b[0] <= '9' {
			a, b = bytes.TrimLeft(a, digits), bytes.TrimLeft(b, digits)
		} else if a[0] == b[0] {
			a, b = a[1:], b[1:]
		} else {
			return false
		}
	}
	return len(a) == len(b)
}
