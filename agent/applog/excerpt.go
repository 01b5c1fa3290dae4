package applog

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/telemetry/logtext"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds of an excerpt, which also has at most maxTailBytes.
const (
	maxExcerptLines     = 20 // without marks
	maxErrorLineBytes   = 640
	maxContextLineBytes = 240
	// Shorter lines, such as closing brackets, are shown even if they repeat.
	minRepeatedLineBytes = 8
)

// The cost of a line is its distance from an error, or from the end, times one of these. The cheapest lines are shown.
const costAfter, costBefore, costFromEnd = 1, 3, 4

// beforeMark introduces the lines that were printed before the error with which an excerpt begins.
const beforeMark = "[before that:]"

var clockRE = regexp.MustCompile(`\d\d:\d\d:\d\d[.,\d]*`)

// Excerpt is the part of a program's output that most likely explains its failure. starling.CutMark replaces lines that are left out.
type Excerpt struct {
	Text       string
	ErrorFirst bool // otherwise no line looks like an error, and Text has the last lines
}

// candidate is a line that an excerpt may show.
type candidate struct{ number, cost int }

// excerpt begins with the leading error and what followed it. What preceded it, such as Python's traceback, comes last.
func (e *errorLines) excerpt(now time.Time) Excerpt {
	errs, lead := e.currentErrors(now)
	shown, seen := map[int]string{}, map[string]bool{}
	for _, c := range e.candidates(errs, lead) {
		text, limit := printable(e.line(c.number)), maxContextLineBytes
		if c.cost == 0 {
			limit = maxErrorLineBytes
		}
		plain := clockRE.ReplaceAllString(text, "")
		if _, has := shown[c.number]; has || seen[plain] || c.number != lead && logtext.IsNoise(text) || len(shown) == maxExcerptLines {
			continue
		}
		seen[plain], shown[c.number] = len(plain) >= minRepeatedLineBytes, starling.Clip(text, limit)
		if len(e.render(shown, lead)) > maxTailBytes {
			delete(shown, c.number)
		}
	}
	if len(shown) == 0 {
		return Excerpt{}
	}
	return Excerpt{Text: e.render(shown, lead), ErrorFirst: lead >= 0}
}

// currentErrors returns the numbers of the errors that have not expired, and that of the leading one, or -1.
// An ordinary line counts only if it is not among the last lines, as happens when a log of requests follows it.
func (e *errorLines) currentErrors(now time.Time) (numbers []int, lead int) {
	lead = -1
	for i, x := range e.errors {
		if now.Sub(x.at) >= errorLifetime || e.rank == logtext.RankOrdinary && x.number >= e.count-maxTailLines {
			continue
		}
		if numbers = append(numbers, x.number); i <= e.lead || lead < 0 {
			lead = x.number
		}
	}
	return numbers, lead
}

// candidates returns the lines that may be shown, the most useful first.
func (e *errorLines) candidates(errs []int, lead int) []candidate {
	var all []candidate
	add := func(from, step, lines, cost int) {
		for n, distance := from+step, 1; lines > 0 && e.line(n) != nil; n, lines = n+step, lines-1 {
			repeats := func(x int) bool { return equalButDigits(e.line(x), e.line(n)) }
			if slices.ContainsFunc(errs, repeats) {
				return
			}
			if all = append(all, candidate{n, distance * cost}); !logtext.IsNoise(string(e.line(n))) {
				distance++
			}
		}
	}
	if lead < 0 {
		all = append(all, candidate{number: e.count - 1})
		add(e.count-1, -1, maxRecentLines, costFromEnd)
		return all
	}
	all = append(all, candidate{number: lead})
	for _, n := range errs {
		all = append(all, candidate{number: n})
		add(n, 1, maxLinesAfter, costAfter)
		add(n, -1, maxLinesBefore, costBefore)
	}
	add(e.count, -1, maxTailLines, costFromEnd)
	slices.SortStableFunc(all, func(a, b candidate) int { return cmp.Compare(a.cost, b.cost) })
	return all
}

// render joins the shown lines, starting at lead, and marks each gap.
func (e *errorLines) render(shown map[int]string, lead int) string {
	numbers := slices.Sorted(maps.Keys(shown))
	section := func(from, to int) (lines []string) {
		for _, n := range numbers {
			if n < from || n >= to {
				continue
			}
			if n > from {
				lines = append(lines, starling.CutMark)
			}
			lines, from = append(lines, shown[n]), n+1
		}
		if from < to {
			lines = append(lines, starling.CutMark)
		}
		return lines
	}
	lines := section(max(0, lead), e.count)
	if lead > 0 {
		lines = append(append(lines, beforeMark), section(0, lead)...)
	}
	return strings.TrimSpace(strings.Join(lines, "\n"))
}
