package cli

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"

	"github.com/starlingdeploy/starling/cmd/cli/view"
)

// gitOutput returns what git prints, or nothing if it fails.
func gitOutput(ctx context.Context, dir string, args ...string) string {
	out, err := exec.CommandContext(ctx, "git", append([]string{"-C", dir}, args...)...).Output()
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(out))
}

func headSHA(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "git", "rev-parse", "--verify", "HEAD").Output()
	if err != nil {
		return "", errors.New("this directory is not a git repository: choose what to deploy with --sha, --ref, --image or --artifact, or use --current for the running release")
	}
	return strings.TrimSpace(string(out)), nil
}

// uncommittedChanges warns of changed and untracked files if the deployment is of the commit or branch that is checked
// out in this directory. App files do not count, because they are applied, not built. A failure of git gives no warning.
func uncommittedChanges(ctx context.Context, sha, ref string) []string {
	checkedOut := sha != "" && sha == gitOutput(ctx, ".", "rev-parse", "--verify", "HEAD") ||
		ref != "" && ref == gitOutput(ctx, ".", "symbolic-ref", "--short", "HEAD")
	if !checkedOut {
		return nil
	}
	status := gitOutput(ctx, ".", "--no-optional-locks", "status", "--porcelain", "--no-renames", "--", ":/", ":(top,exclude,glob)**/"+appFileName)
	if status == "" {
		return nil
	}
	first, _, _ := strings.Cut(status, "\n")
	_, path, _ := strings.Cut(first, " ")
	return []string{fmt.Sprintf("uncommitted changes are not deployed (%s%s): to include them, commit them and deploy again",
		strings.TrimSpace(path), view.AndMore(strings.Count(status, "\n")))}
}
