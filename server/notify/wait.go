package notify

import (
	"errors"
	"net/http"
	"strconv"
	"time"
)

const (
	maxWait       = time.Hour + time.Minute // that a receiver may ask for: GitHub counts by the hour
	secondaryWait = time.Minute             // after a limit of GitHub's that names no time
)

// waitOf returns how long a receiver wants to be left alone, 0 to maxWait: as Retry-After says (RFC 9110, section
// 10.2.3), and until a quota that is used up is reset. Instants are by the receiver's clock, if it tells its Date.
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

// secondsOf reads digits, too many of them as 2^48-1, and all else as 0.
func secondsOf(text string) int64 {
	n, err := strconv.ParseUint(text, 10, 48)
	if err != nil && !errors.Is(err, strconv.ErrRange) {
		return 0
	}
	return int64(n)
}
