package testenv

import (
	"flag"
	"os"
	"strconv"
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

// RapidChecks sets the number of cases that rapid.Check tries in this test, unless -rapid.checks is given.
// The setting belongs to the process, so the test must not be parallel.
func RapidChecks(t *testing.T, n int) {
	t.Helper()
	const name = "rapid.checks"
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == name })
	if given {
		return
	}
	value := flag.Lookup(name).Value
	set := func(text string) {
		if err := value.Set(text); err != nil {
			t.Error(err)
		}
	}
	before := value.String()
	t.Cleanup(func() { set(before) })
	set(strconv.Itoa(n))
}
