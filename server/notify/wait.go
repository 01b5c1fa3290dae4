package notify

import (
	"errors"
	"net/http"
	"strconv"
	"time"
)

const (
	maxWait       = time.Hour + time.Minute // longest delay that a receiver may request; GitHub's quotas are hourly
	secondaryWait = time.Minute             // after a GitHub rate limit that specifies no delay
)

// waitOf returns the retry delay that a receiver requests, from 0 to maxWait. It honours Retry-After (RFC 9110, section
// 10.2.3) and the reset time of an exhausted quota. Absolute times are relative to the response's Date header, if
// present.
func waitOf(h http.Header, now time.Time) time.Duration {
	if theirs, err := http.ParseTime(h.Get("Date")); err == nil {
		now = theirs
	}
	seconds := secondsOf(h.Get("Retry-After"))
	if at, err := http.ParseTime(h.Get("Retry-After")); err == nil {
		seconds = at.Unix() - now.Unix()
	}
	for _, quota := range []string{"X-Ratelimit-", "Ratelimit-"} { // GitHub's, GitLab's; they come with every answer
		if reset := secondsOf(h.Get(quota + "Reset")); reset > 0 && h.Get(quota+"Remaining") == "0" {
			seconds = max(seconds, reset-now.Unix()+1) // after that second, not in it
		}
	}
	return time.Duration(min(max(seconds, 0), int64(maxWait/time.Second))) * time.Second
}

// secondsOf parses a decimal number. It returns 2^48-1 on overflow, and 0 for invalid input.
func secondsOf(text string) int64 {
	n, err := strconv.ParseUint(text, 10, 48)
	if err != nil && !errors.Is(err, strconv.ErrRange) {
		return 0
	}
	return int64(n)
}
