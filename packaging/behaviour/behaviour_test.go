//go:build linux

package behaviour

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/packaging/released"
)

var enabled = flag.Bool("behaviour.run", false, "run the tests that start clusters")

// compared are the releases that today's code must behave like.
var compared = []string{"0.4.0", "0.5.0", "0.6.0"}

func TestSameAsReleases(t *testing.T) {
	needClusters(t)
	today := subject{name: "today", binary: testenv.Starling(t)}
	concurrently(t, scenarios(t), func(t *testing.T, scenario string) {
		concurrently(t, compared, func(t *testing.T, version string) {
			found, accepted := compare(recordBoth(t, scenario, release(t, version), today)), readAccepted(t, version, scenario)
			if unlisted := subtract(found, accepted); len(unlisted) > 0 {
				t.Errorf("%s (-) and today's code (+) differ. Restore the behaviour, or give the reason in %s:\n%s",
					version, acceptedFile(version, scenario), strings.Join(unlisted, "\n"))
			}
			if stale := subtract(accepted, found); len(stale) > 0 {
				t.Errorf("these differences no longer occur. Remove them from %s:\n%s", acceptedFile(version, scenario), strings.Join(stale, "\n"))
			}
		})
	})
}

func TestLastReleaseIsCompared(t *testing.T) {
	all := released.All(t)
	if last := all[len(all)-1].Version; !slices.Contains(compared, last) {
		t.Errorf("add %s to the compared releases", last)
	}
}

func TestAcceptedFilesAreValid(t *testing.T) {
	var read []string
	for _, version := range compared {
		for _, scenario := range scenarios(t) {
			readAccepted(t, version, scenario)
			read = append(read, acceptedFile(version, scenario))
		}
	}
	for _, file := range subtract(released.Files(t, "testdata/accepted", "*/*"), read) {
		t.Errorf("%s belongs to no compared release and scenario", file)
	}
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
			return subject{name: version, binary: r.Binary(t), commit: r.Commit}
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

func acceptedFile(version, scenario string) string {
	return filepath.Join("testdata", "accepted", version, scenario+".txt")
}

// readAccepted returns the explained differences between a release and today's code.
func readAccepted(t *testing.T, version, scenario string) []string {
	t.Helper()
	file := acceptedFile(version, scenario)
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	accepted, err := parseAccepted(string(text), scenario)
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	return accepted
}

// concurrently runs a subtest for each name. With t.Parallel, only one would run on each core.
func concurrently(t *testing.T, names []string, test func(t *testing.T, name string)) {
	var group sync.WaitGroup
	for _, name := range names {
		group.Go(func() { t.Run(name, func(t *testing.T) { test(t, name) }) })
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
