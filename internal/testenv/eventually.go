package testenv

import (
	"errors"
	"testing"
	"time"
)

// Eventually polls check until it returns nil, and fails the test with the last error after Patience(t, timeout).
// The interval grows from 2 ms to 100 ms, so that long waits cost little CPU.
func Eventually(t testing.TB, timeout time.Duration, check func() error) {
	t.Helper()
	timeout = Patience(t, timeout)
	deadline := time.Now().Add(timeout)
	for interval := 2 * time.Millisecond; ; interval = min(interval*5/4, 100*time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("after %s: %v", timeout, err)
		}
		time.Sleep(interval)
	}
}

// Until is Eventually for a condition that has a description instead of an error.
func Until(t testing.TB, timeout time.Duration, what string, holds func() bool) {
	t.Helper()
	pending := errors.New("still waiting until " + what)
	Eventually(t, timeout, func() error {
		if holds() {
			return nil
		}
		return pending
	})
}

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
