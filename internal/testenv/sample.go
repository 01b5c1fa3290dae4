package testenv

import (
	"os"
	"testing"
)

// Sampling reports whether repetitive tests run only in part. The Makefile asks for that, except with FULL=1.
func Sampling() bool { return os.Getenv("STARLING_TEST_SAMPLE") != "" }

// Seeds returns how many of n seeds to play: a tenth in the race detector's sample, otherwise all.
func Seeds(n int) int {
	if raceEnabled && Sampling() {
		return (n + 9) / 10
	}
	return n
}

// NotInSample leaves a test out of the race detector's sample. It still runs without the race detector.
func NotInSample(t testing.TB) {
	t.Helper()
	if raceEnabled && Sampling() {
		t.Skip("not in the sample: make test-race FULL=1")
	}
}
