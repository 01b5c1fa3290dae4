package treecheck

import (
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// filesOf takes a final slash for a directory.
func filesOf(mode uint32, names string) (files []starling.File) {
	for name := range strings.FieldsSeq(names) {
		f := starling.File{Path: name, Kind: starling.KindFile, Mode: mode}
		if dir, ok := strings.CutSuffix(name, "/"); ok {
			f.Path, f.Kind = dir, starling.KindDir
		}
		files = append(files, f)
	}
	return files
}

func TestArchiveWarningsNamePathsAndRemedies(t *testing.T) {
	for _, c := range []struct {
		files []starling.File
		want  []string // a part of each warning
	}{
		{slices.Concat(filesOf(0o755, "a/ a/b._c .d MACOSX/"), filesOf(0o444, "e")), nil},
		{filesOf(0o755, "__MACOSX/ __MACOSX/._a __MACOSX/a/ __MACOSX/a/._b"), []string{`: "__MACOSX"; leave it out with --exclude '__MACOSX'`}},
		{filesOf(0o755, "._a a/ a/._b a/__MACOSX/ a/__MACOSX/._c"), []string{`: "a/__MACOSX";`, `: "._a", "a/._b"; leave it out with --exclude '._*'`}},
		{slices.Concat(filesOf(0o744, "a/ a/b"), filesOf(0o711, "c/"), filesOf(0o640, "d\x1b")), []string{`cannot read "a", "c", "d\x1b"; run chmod`}},
		{filesOf(0o600, "1 2 3 4 5 6 7"), []string{`"4", "5" and 2 more;`}},
	} {
		if got := ArchiveWarnings(c.files, nil); !slices.EqualFunc(got, c.want, strings.Contains) {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestModesMatterUnlessTheAppRunsAsRootOrTheAgent(t *testing.T) {
	run := []string{"./app"}
	for name, c := range map[string]struct {
		deploy starling.DeploySpec
		want   int
	}{
		"a user":             {starling.DeploySpec{User: "web"}, 1},
		"possibly app_users": {starling.DeploySpec{Run: run}, 1},
		"a unit's user":      {starling.DeploySpec{SystemdUnit: "a.service"}, 1},
		"root":               {starling.DeploySpec{User: "root", Run: run}, 0},
		"only hooks":         {starling.DeploySpec{}, 0},
	} {
		if got := ArchiveWarnings(filesOf(0o600, "a"), &starling.App{Deploy: c.deploy}); len(got) != c.want {
			t.Errorf("%s: %q", name, got)
		}
	}
}
