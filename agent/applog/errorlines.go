package applog

import (
	"bytes"
	"slices"
	"strings"
	"time"
)

const (
	maxErrorLineBytes = 320
	// An error outranks less specific ones for relatedWithin, and is reported for errorLifetime.
	relatedWithin = time.Minute
	errorLifetime = 15 * time.Minute
	// keptEndBytes is how much of a reason's end survives where it is shortened for display.
	keptEndBytes = 190
)

// rank says how likely a line of output explains a failure.
type rank int

const (
	rankNoise rank = iota // stack frames and request logs
	rankOrdinary
	rankProblem
	rankError
	rankException
)

// rankOf runs for every line that an app prints, so it avoids regular expressions and allocation.
func rankOf(line []byte) rank {
	if len(line) < len("error") {
		return rankNoise
	}
	exception := containsAny(line, "Error: ", "Error [", "Exception: ", "panic: ", "panic serving", "fatal error: ") ||
		line[len(line)-1] == ')' && containsAny(line, ":in ") // Ruby
	indented := line[0] == '\t' || line[0] == ' ' && line[1] == ' '
	switch {
	case exception && indented:
		return rankError
	case exception:
		return rankException
	case indented, containsAny(line, " HTTP/1.", "npm error", "npm ERR!", "Traceback ("):
		return rankNoise
	}
	var buf [maxErrorLineBytes]byte
	lower := buf[:copy(buf[:], line)]
	for i, c := range lower {
		if 'A' <= c && c <= 'Z' {
			lower[i] += 'a' - 'A'
		}
	}
	switch {
	case containsAny(lower, "error", "fatal", "exception") && !containsAny(lower, "internal server error", "warn", `"error":null`, `"error":""`):
		return rankError
	case containsAny(line, "GET ", `"GET"`, "=GET"):
		return rankNoise
	case containsAny(lower, "fail", "not ", "unable", "missing", "refused", "denied", "invalid", "required", "no such"):
		return rankProblem
	}
	return rankOrdinary
}

func containsAny(line []byte, words ...string) bool {
	return slices.ContainsFunc(words, func(w string) bool { return bytes.Contains(line, []byte(w)) })
}

// errorLines keeps the first and the last line of the highest rank in a stream. Runtimes differ in which is the root cause.
type errorLines struct {
	current     []byte // the start of the unfinished line
	first, last []byte
	rank        rank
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
	r := rankOf(line)
	if r == rankNoise || r < e.rank && (r == rankOrdinary || now.Sub(e.lastAt) < relatedWithin) {
		return
	}
	if r != e.rank || r == rankOrdinary || now.Sub(e.firstAt) >= errorLifetime {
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
	if added != "" || !strings.Contains(tail, last) || e.rank > rankOrdinary && !strings.Contains(end(max(keptEndBytes, len(last))), last) {
		added += label + last
	}
	return strings.ToValidUTF8(end(maxTailBytes-len(added)), "") + added
}
