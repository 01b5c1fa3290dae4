package update

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// gitWrapper logs each command's start, and its elapsed, user and system seconds.
const gitWrapper = `#!/bin/bash
TIMEFORMAT="$EPOCHREALTIME %R %U %S"
{ time "${0%/*}/real/git" "$@" 2>&9 9>&-; } 9>&2 2>>"$0.log"
`

// installGitWrapper writes a program "git" into dir, for the worker's PATH.
func installGitWrapper(dir string) error {
	git, err := exec.LookPath("git")
	if err != nil {
		return err
	}
	return errors.Join(
		os.MkdirAll(filepath.Join(dir, "real"), 0o755), os.Symlink(git, filepath.Join(dir, "real/git")),
		os.WriteFile(filepath.Join(dir, "git"), []byte(gitWrapper), 0o755),
	)
}

// gitTime adds up the logged commands that started in a period. Elapsed time counts once where they overlap.
func gitTime(log string, from, to time.Time) (wall, cpu float64) {
	type run struct{ start, elapsed, user, system float64 }
	var runs []run
	covered, limit := float64(from.UnixMicro())/1e6, float64(to.UnixMicro())/1e6
	for line := range strings.Lines(log) {
		var r run
		if _, err := fmt.Sscan(line, &r.start, &r.elapsed, &r.user, &r.system); err != nil {
			continue // bash also reports signals here
		}
		if r.start >= covered && r.start < limit {
			runs = append(runs, r)
		}
	}
	slices.SortFunc(runs, func(a, b run) int { return cmp.Compare(a.start, b.start) })
	for _, r := range runs {
		end := max(covered, min(r.start+r.elapsed, limit))
		wall += end - max(covered, r.start)
		cpu += r.user + r.system
		covered = end
	}
	return wall, cpu
}
