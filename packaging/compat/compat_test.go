package compat

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/packaging/released"
)

var (
	binDir = flag.String("bin", "", "absolute path of the directory with starling and starling-bench")
	record = flag.String("record", "", "write testdata for this commit, whose programs are in -bin")
)

type facts map[string]bool

func (f facts) addf(format string, args ...any) { f[fmt.Sprintf(format, args...)] = true }

func (f facts) sorted() []string { return slices.Sorted(maps.Keys(f)) }

func describe(t *testing.T, source string) facts {
	t.Helper()
	f := facts{}
	f.addGoAPI(t, source)
	f.addCommand(t, "starling")
	f.addCommand(t, "starling-bench")
	f.addOpenAPI(t, fetchOpenAPI(t))
	return f
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(b))
}

// accepted returns the patterns in the manual's table rows for a release.
func accepted(manual, version string) (patterns []string) {
	for line := range strings.Lines(manual) {
		if cells := strings.Split(line, "|"); len(cells) > 3 && strings.Contains(cells[1], version) {
			for _, m := range regexp.MustCompile("`((?:go|cli|http|schema) [^`]+)`").FindAllStringSubmatch(cells[2], -1) {
				patterns = append(patterns, m[1])
			}
		}
	}
	return patterns
}

// compare returns the lost facts that no pattern matches, and the patterns that match no lost fact. * matches any text.
func compare(old []string, now facts, patterns []string) (broken, unused []string) {
	broken = slices.DeleteFunc(slices.Clone(old), func(fact string) bool { return now[fact] })
	for _, p := range patterns {
		re := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(p), `\*`, ".*") + "$")
		before := len(broken)
		if broken = slices.DeleteFunc(broken, re.MatchString); len(broken) == before {
			unused = append(unused, p)
		}
	}
	return broken, unused
}

// recordRelease replaces a release's facts by those of its source and the given programs.
func recordRelease(t *testing.T, commit string) {
	releases := released.All(t)
	i := slices.IndexFunc(releases, func(r released.Release) bool { return r.Commit == commit })
	if i < 0 {
		t.Fatalf("packaging/previous does not list %s", commit)
	}
	all, version := released.Interfaces(t), releases[i].Version
	for fact, versions := range all {
		all[fact] = slices.DeleteFunc(versions, func(v string) bool { return v == version })
	}
	for fact := range describe(t, releases[i].Source(t)) {
		all[fact] = append(all[fact], version)
	}
	var text strings.Builder
	for _, fact := range slices.Sorted(maps.Keys(all)) {
		if len(all[fact]) > 0 {
			text.WriteString(fact + "\t" + strings.Join(all[fact], " ") + "\n")
		}
	}
	if err := os.WriteFile(filepath.Join(testenv.Root(t), released.InterfacesFile), []byte(text.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestReleasedInterfaces(t *testing.T) {
	if *binDir == "" {
		t.Skip("needs the built programs: make compat")
	}
	if *record != "" {
		recordRelease(t, *record)
		return
	}
	now, manual := describe(t, testenv.Root(t)), read(t, "DIFFERENCES.md")
	released.Each(t, func(t *testing.T, r released.Release) {
		broken, unused := compare(r.Facts(t), now, accepted(manual, r.Version))
		if len(broken) > 0 {
			t.Errorf("no longer true; restore it, or list it in DIFFERENCES.md:\n%s", strings.Join(broken, "\n"))
		}
		if len(unused) > 0 {
			t.Errorf("DIFFERENCES.md lists differences that do not exist: %q", unused)
		}
	})
}

func TestOnlyListedDifferencesPass(t *testing.T) {
	manual := "| aaa | `cli x *`, `go stale` | `go lost` |\n| bbb | `go lost` | why |"
	broken, unused := compare([]string{"go kept", "go lost", "cli x --y"}, facts{"go kept": true, "go added": true}, accepted(manual, "aaa"))
	if !slices.Equal(broken, []string{"go lost"}) || !slices.Equal(unused, []string{"go stale"}) {
		t.Errorf("broken %q, unused %q", broken, unused)
	}
}

type edit struct {
	from, to string
	breaks   bool
}

// checkEdits checks which edits of a text lose one of its facts.
func checkEdits(t *testing.T, text string, add func(facts, string), edits []edit) {
	t.Helper()
	for _, e := range edits {
		old, now := facts{}, facts{}
		add(old, text)
		add(now, strings.ReplaceAll(text, e.from, e.to))
		if broken, _ := compare(old.sorted(), now, nil); (len(broken) > 0) != e.breaks || !strings.Contains(text, e.from) {
			t.Errorf("%+v: broken %q", e, broken)
		}
	}
}
