package testenv

import (
	"os"
	"testing"
)

// sampling reports whether this is `make test-race` without FULL=1. It runs only a part of the repetitive tests, all of
// which also run without the race detector.
func sampling() bool { return raceEnabled && os.Getenv("STARLING_TEST_SAMPLE") != "" }

// Seeds returns how many of n seeds to play: a tenth in a sample, otherwise all.
func Seeds(n int) int {
	if sampling() {
		return (n + 9) / 10
	}
	return n
}

// NotInSample skips a test in a sample.
func NotInSample(t testing.TB) {
	t.Helper()
	if sampling() {
		t.Skip("not in the sample: make test-race FULL=1")
	}
}
