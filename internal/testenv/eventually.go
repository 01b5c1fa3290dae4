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
