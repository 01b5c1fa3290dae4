package testenv

import (
	"testing"
	"time"
)

// maxPatience bounds how far Patience extends a wait, so that a real failure is reported within minutes.
const maxPatience = 4 * time.Minute

// inBubble reports whether the caller runs on virtual time, whose clock has no monotonic reading for Round to strip.
func inBubble() bool {
	now := time.Now()
	return now == now.Round(0)
}

// Patience returns how long to wait for something that must eventually happen.
//
// On virtual time that is limit, which is an assertion there. On the real clock the duration depends on the host,
// so limit is extended to half of the time until the test's deadline, up to four minutes.
func Patience(t testing.TB, limit time.Duration) time.Duration {
	if inBubble() {
		return limit
	}
	extended := maxPatience
	if test, ok := t.(interface{ Deadline() (time.Time, bool) }); ok {
		if deadline, set := test.Deadline(); set {
			extended = min(extended, (time.Until(deadline) / 2).Truncate(time.Second))
		}
	}
	return max(limit, extended)
}
