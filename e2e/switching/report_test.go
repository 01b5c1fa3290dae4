package switching

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/e2e/visitors"
)

// clock is the format of times that a reader looks up in an agent's log.
const clock = "15:04:05.000"

// result is what clients saw during one event.
type result struct {
	requests              int
	failedNew, failedKept int // by the kind of client
	slowest               time.Duration
	firstFailures         []string
}

func summarize(requests []visitors.Request) result {
	sum := result{requests: len(requests)}
	for _, r := range requests {
		sum.slowest = max(sum.slowest, r.Took)
		if r.Err == nil {
			continue
		}
		if r.Kept {
			sum.failedKept++
		} else {
			sum.failedNew++
		}
		if len(sum.firstFailures) < 3 {
			sum.firstFailures = append(sum.firstFailures, fmt.Sprintf("\n%s +%s kept=%t: %v", r.Began.Format(clock), r.Took.Round(time.Millisecond), r.Kept, r.Err))
		}
	}
	return sum
}

func (r result) String() string {
	return fmt.Sprintf("%d requests, slowest %s; failed: %d on new connections, %d on kept ones%s",
		r.requests, r.slowest.Round(time.Millisecond), r.failedNew, r.failedKept, strings.Join(r.firstFailures, ""))
}

// table returns the failed requests of each event as Markdown, with a row for each server and user.
func table(cases []*testCase) string {
	var out strings.Builder
	fmt.Fprintf(&out, "\n| server | agent | %s |\n|---|---|%s\n", strings.Join(methods, " | "), strings.Repeat("---|", len(methods)))
	for _, s := range servers {
		for _, user := range []string{"root", "not root"} {
			row := slices.Repeat([]string{"–"}, len(methods))
			for _, c := range cases {
				if c.server.name == s.name && c.root == (user == "root") {
					row[slices.Index(methods, c.method)] = failures(c.results)
				}
			}
			fmt.Fprintf(&out, "| %s | %s | %s |\n", s.name, user, strings.Join(row, " | "))
		}
	}
	out.WriteString("\n")
	for _, method := range methods {
		var requests, failedNew, failedKept int
		for _, c := range cases {
			for _, r := range c.results {
				if c.method == method {
					requests, failedNew, failedKept = requests+r.requests, failedNew+r.failedNew, failedKept+r.failedKept
				}
			}
		}
		fmt.Fprintf(&out, "%s: %d requests; failed: %d on new connections, %d on kept ones\n", method, requests, failedNew, failedKept)
	}
	return out.String()
}

// failures returns one count for each event, or a single 0 if all are 0.
func failures(results []result) string {
	if len(results) < len(events) {
		return "incomplete"
	}
	var counts []string
	for _, r := range results {
		counts = append(counts, strconv.Itoa(r.failedNew+r.failedKept))
	}
	if !slices.ContainsFunc(counts, func(n string) bool { return n != "0" }) {
		return "0"
	}
	return strings.Join(counts, " / ")
}
