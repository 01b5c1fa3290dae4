package testenv

import (
	"flag"
	"strconv"
	"testing"
)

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
