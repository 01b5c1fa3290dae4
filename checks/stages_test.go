package checks

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

const stagesMakefile = `
check-skips one two:
	@echo $@ >>order
fails:
	@false
waits: # for a stage of another lane
	@timeout 200 sh -c 'until grep -qs two order; do sleep 0.1; done'; echo $@ >>order
niceness:
	@nice >niceness.txt
node:
	@echo '# skipped 1'
forgets: # as if the stage before had been killed
	@rm bin/results/0.row
`

// runStages runs stages.sh beside a small Makefile, and returns its summary and directory.
func runStages(t *testing.T, stages ...string) (summary, dir string, err error) {
	t.Helper()
	testenv.Integration(t)
	dir = filepath.Dir(testenv.WriteFile(t, "Makefile", stagesMakefile))
	for _, name := range []string{"stages.sh", "isolate.sh"} {
		script, err := os.ReadFile(name)
		if err = errors.Join(err, os.MkdirAll(dir+"/checks", 0o700), os.WriteFile(dir+"/checks/"+name, script, 0o700)); err != nil {
			t.Fatal(err)
		}
	}
	out, err := exec.CommandContext(t.Context(), filepath.Join(dir, "checks", "stages.sh"), stages...).CombinedOutput()
	_, summary, _ = strings.Cut(string(out), "\nSTAGE ")
	return summary, dir, err
}

func TestLanesOverlapAndOtherStagesWaitForThem(t *testing.T) {
	summary, dir, err := runStages(t, "idle:niceness", "a:waits", "b:two", "one")
	if err != nil {
		t.Fatalf("%v:\n%s", err, summary)
	}
	for file, want := range map[string]string{"order": "two\nwaits\none\ncheck-skips\n", "niceness.txt": "19\n"} {
		if got, err := os.ReadFile(filepath.Join(dir, file)); err != nil || string(got) != want {
			t.Errorf("%s has %q, want %q: %v", file, got, want, err)
		}
	}
}

func TestEveryStageMustRunAndPass(t *testing.T) {
	for stages, want := range map[string]string{
		"fails one":        `fails .* FAILED\none .* ok\n`,
		"a:fails a:one":    `fails .* FAILED\none .* ok\n`,
		"idle:fails one":   `fails .* FAILED\none .* ok\n`,
		"one no-such-rule": `no-such-rule .* FAILED\n`,
		"node":             `node .* FAILED: Node skipped a test\n`,
		"one forgets":      `one .* FAILED: it did not run\n`,
	} {
		if summary, _, err := runStages(t, strings.Fields(stages)...); err == nil || !regexp.MustCompile(want).MatchString(summary) {
			t.Errorf("%s: error %v, want one and %q in:\n%s", stages, err, want, summary)
		}
	}
}
