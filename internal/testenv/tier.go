package testenv

import (
	"flag"
	"os"
	"testing"
)

// Integration excludes a test from `make test-unit`, because it starts a cluster or programs, or waits on the real clock.
func Integration(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("integration test: make test")
	}
}

// Slow moves a test to `make test-slow`: it runs only if -run selects it.
// Call it in the body of the top-level test, where checks/test.sh finds it.
func Slow(t testing.TB) {
	t.Helper()
	if !selectedByName() {
		t.Skip("slow test: make test-slow")
	}
}

// Heavy is Slow for a test of concurrent code, which `make test-race FULL=1` also runs.
func Heavy(t testing.TB) {
	t.Helper()
	Integration(t)
	if !raceEnabled || Sampling() {
		Slow(t)
	}
}

// selectedByName reports whether -run selects the tests. A program that names tests of the default tier says so in STARLING_TEST_TIER.
func selectedByName() bool {
	return flag.Lookup("test.run").Value.String() != "" && os.Getenv("STARLING_TEST_TIER") != "default"
}
