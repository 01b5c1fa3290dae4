package main

import (
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestSurvivorsAreListed(t *testing.T) {
	testenv.Slow(t)
	const dir = "./testdata/rules"
	lines := map[int]bool{}
	for line := range 40 {
		lines[line] = true
	}
	overlay := filepath.Join(t.TempDir(), "overlay.json")
	_, mutants, err := writeOverlay(overlay, dir, map[string]map[int]bool{"testdata/rules/rules.go": lines})
	if err == nil {
		err = try(dir, overlay, true, mutants)
	}
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	testenv.WantError(t, report(&out, dir, mutants), nil, "fewer than 9 in 10")
	const want = `not reached line 9    rules.go admits: age >= 18 -> >
not reached line 9    rules.go admits: invited -> true
not noticed line 16   rules.go options: !network -> true
./testdata/rules: 11 of 14 mutants found; 1 more are equivalent
`
	if out.String() != want {
		t.Errorf("got:\n%swant:\n%s", &out, want)
	}
}

func TestNineInTenMustBeFound(t *testing.T) {
	for found, passes := range map[int]bool{8: false, 9: true} {
		mutants := append(slices.Repeat([]*mutant{{found: true}}, found), &mutant{name: "survivor"})
		if err := report(t.Output(), ".", mutants); (err == nil) != passes {
			t.Errorf("%d found and one survivor: %v", found, err)
		}
	}
}

func TestOnlyChangedSourceLinesAreMutated(t *testing.T) {
	t.Chdir(t.TempDir())
	const script = `git init -q; seq 9 | tee a.go a_test.go same.go notes.txt >gone.go; git add .
		git -c user.name=Test -c user.email=test@starling.example commit -qm one
		sed -i '2s/$/x/; 4d; 7,8s/$/x/' a.go a_test.go notes.txt; rm gone.go`
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	changes, err := changedLines("HEAD", nil)
	if err != nil || len(changes) != 1 || !slices.Equal(slices.Sorted(maps.Keys(changes["a.go"])), []int{2, 6, 7}) {
		t.Errorf("%v, %v", changes, err)
	}
}

func TestAFileThatMovedIntoTheSelectedFolderKeepsItsUnchangedLines(t *testing.T) {
	t.Chdir(t.TempDir())
	const script = `git init -q; mkdir from to; seq 99 >from/a.go; echo 1 >other.go; git add .
		git -c user.name=Test -c user.email=test@starling.example commit -qm one
		git mv from/a.go to; sed -i '1s/$/x/' to/a.go other.go`
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	changes, err := changedLines("HEAD", []string{"to"})
	if err != nil || len(changes) != 1 || !maps.Equal(changes["to/a.go"], map[int]bool{1: true}) {
		t.Errorf("%v, %v", changes, err)
	}
}
