//go:build linux

package behaviour

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/packaging/released"
)

var enabled = flag.Bool("behaviour.run", false, "run the tests that start clusters")

func TestSameAsLastRelease(t *testing.T) {
	needClusters(t)
	accepted, all := readAccepted(t), released.All(t)
	last, today := release(t, all[len(all)-1].Version), subject{name: "today", binary: testenv.Starling(t)}
	concurrently(t, scenarios(t), func(t *testing.T, scenario string) {
		found := compare(recordBoth(t, scenario, last, today))
		if unlisted := subtract(found, accepted[scenario]); len(unlisted) > 0 {
			t.Errorf("%s (-) and today's code (+) differ. Restore the behaviour, or give the reason in testdata/accepted.txt:\n%s",
				last.name, strings.Join(unlisted, "\n"))
		}
		if stale := subtract(accepted[scenario], found); len(stale) > 0 {
			t.Errorf("these differences no longer occur. Remove them from testdata/accepted.txt:\n%s", strings.Join(stale, "\n"))
		}
	})
}

func TestAcceptedFileIsValid(t *testing.T) {
	readAccepted(t)
}

func needClusters(t *testing.T) {
	t.Helper()
	if !*enabled {
		t.Skip("run it with `make test-behaviour`")
	}
	if os.Geteuid() != 0 {
		t.Skip("needs root, to create namespaces")
	}
	t.Parallel()
}

func release(t *testing.T, version string) subject {
	t.Helper()
	for _, r := range released.All(t) {
		if r.Version == version {
			return subject{name: version, binary: r.Binary(t)}
		}
	}
	t.Fatalf("packaging/previous does not list %s", version)
	return subject{}
}

func scenarios(t *testing.T) []string {
	t.Helper()
	var names []string
	for _, file := range released.Files(t, "testdata/scenarios", "*.sh") {
		names = append(names, strings.TrimSuffix(filepath.Base(file), ".sh"))
	}
	return names
}

func readAccepted(t *testing.T) map[string][]string {
	t.Helper()
	text, err := os.ReadFile("testdata/accepted.txt")
	if err != nil {
		t.Fatal(err)
	}
	accepted, err := parseAccepted(string(text), scenarios(t))
	if err != nil {
		t.Fatalf("testdata/accepted.txt: %v", err)
	}
	return accepted
}

// concurrently runs a subtest for each scenario. With t.Parallel, only one would run on each core.
func concurrently(t *testing.T, scenarios []string, test func(t *testing.T, scenario string)) {
	var group sync.WaitGroup
	for _, scenario := range scenarios {
		group.Go(func() { t.Run(scenario, func(t *testing.T) { test(t, scenario) }) })
	}
	group.Wait()
}

func recordBoth(t *testing.T, scenario string, older, newer subject) (before, after recording) {
	t.Helper()
	waitOlder, waitNewer := older.start(scenario), newer.start(scenario)
	before, errOlder := waitOlder()
	after, errNewer := waitNewer()
	if err := errors.Join(errOlder, errNewer); err != nil {
		t.Fatal(err)
	}
	return before, after
}
