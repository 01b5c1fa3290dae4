// Package released gives tests the releases that packaging/previous lists: a commit, its level and its version on each line, oldest first.
package released

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// Release is a version that this one must stay compatible with.
type Release struct {
	Commit  string
	Version string
	Level   int // compatibility level of its state machine
}

// All returns the releases, oldest first.
func All(t *testing.T) []Release {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(testenv.Root(t), "packaging", "previous"))
	if err != nil {
		t.Fatal(err)
	}
	var all []Release
	for line := range strings.Lines(string(b)) {
		var r Release
		if _, err := fmt.Sscan(line, &r.Commit, &r.Level, &r.Version); err != nil {
			t.Fatalf("packaging/previous: %q: %v", line, err)
		}
		all = append(all, r)
	}
	return all
}

// Each runs a parallel subtest for each release.
func Each(t *testing.T, test func(*testing.T, Release)) {
	t.Helper()
	each(t, All(t), test)
}

// Sample is Each for a costly test. Of the given releases it takes only the oldest and the newest, except with FULL=1.
func Sample(t *testing.T, releases []Release, test func(*testing.T, Release)) {
	t.Helper()
	if testenv.Sampling() && len(releases) > 2 {
		releases = []Release{releases[0], releases[len(releases)-1]}
	}
	each(t, releases, test)
}

func each(t *testing.T, releases []Release, test func(*testing.T, Release)) {
	t.Helper()
	for _, r := range releases {
		t.Run(r.Commit, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

// Source unpacks the release into a temporary directory. It skips the test in a clone without that commit.
func (r Release) Source(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if out, err := exec.Command("git", "-C", testenv.Root(t), "archive", "-o", filepath.Join(dir, "source.tar"), r.Commit).CombinedOutput(); err != nil {
		t.Skipf("NOT TESTED: compatibility with commit %s, which is not in this clone's history: %v: %s", r.Commit, err, out)
	}
	Run(t, dir, "tar", "-xf", "source.tar")
	return dir
}

// Files returns the files below dir that match any pattern. It fails the test if there are none.
func Files(t *testing.T, dir string, patterns ...string) []string {
	t.Helper()
	var all []string
	for _, pattern := range patterns {
		files, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, files...)
	}
	if len(all) == 0 {
		t.Fatalf("no file matches %q", patterns)
	}
	return all
}

// Run runs a command in dir and returns its standard output.
func Run(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %v: %v\n%s%s", name, args, err, out, &stderr)
	}
	return string(out)
}

// InterfacesFile has a line for each fact of a released interface: the fact, a tab, and the versions of which it is true.
const InterfacesFile = "packaging/compat/testdata/interfaces.txt"

// Interfaces returns the versions of each fact in InterfacesFile.
func Interfaces(t *testing.T) map[string][]string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(testenv.Root(t), InterfacesFile))
	if err != nil {
		t.Fatal(err)
	}
	facts := map[string][]string{}
	for line := range strings.Lines(string(b)) {
		fact, versions, _ := strings.Cut(line, "\t")
		facts[fact] = strings.Fields(versions)
	}
	return facts
}

// Facts returns the sorted facts of the release's interfaces.
func (r Release) Facts(t *testing.T) []string {
	t.Helper()
	all := Interfaces(t)
	maps.DeleteFunc(all, func(_ string, versions []string) bool { return !slices.Contains(versions, r.Version) })
	if len(all) == 0 {
		t.Fatalf("%s has nothing of %s", InterfacesFile, r.Version)
	}
	return slices.Sorted(maps.Keys(all))
}
