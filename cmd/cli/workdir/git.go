package workdir

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"

	"github.com/starlingdeploy/starling/cmd/cli/view"
)

// GitOutput returns what git prints, or nothing if it fails.
func GitOutput(ctx context.Context, dir string, args ...string) string {
	out, err := exec.CommandContext(ctx, "git", append([]string{"-C", dir}, args...)...).Output()
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(out))
}

// HeadSHA returns the commit that is checked out in this directory.
func HeadSHA(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "git", "rev-parse", "--verify", "HEAD").Output()
	if err != nil {
		return "", errors.New("this directory is not a git repository: choose what to deploy with --sha, --ref, --image or --artifact, or use --current for the running release")
	}
	return strings.TrimSpace(string(out)), nil
}

// UncommittedChanges warns of changed and untracked files if the deployment is of the commit or branch that is checked
// out in this directory. App files do not count, because they are applied, not built. A failure of git gives no warning.
func UncommittedChanges(ctx context.Context, sha, ref string) []string {
	checkedOut := sha != "" && sha == GitOutput(ctx, ".", "rev-parse", "--verify", "HEAD") ||
		ref != "" && ref == GitOutput(ctx, ".", "symbolic-ref", "--short", "HEAD")
	if !checkedOut {
		return nil
	}
	status := GitOutput(ctx, ".", "--no-optional-locks", "status", "--porcelain", "--no-renames", "--", ":/", ":(top,exclude,glob)**/"+AppFileName)
	if status == "" {
		return nil
	}
	first, _, _ := strings.Cut(status, "\n")
	_, path, _ := strings.Cut(first, " ")
	return []string{fmt.Sprintf("uncommitted changes are not deployed (%s%s): to include them, commit them and deploy again",
		strings.TrimSpace(path), view.AndMore(strings.Count(status, "\n")))}
}
