package packaging

import (
	"os/exec"
	"regexp"
	"testing"
)

func TestVersionOfACheckout(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `cp version.sh previous "$0"; cd "$0"; ./version.sh
		git init -q; git add .; git -c user.name=test -c user.email=test@example.com commit -qm one; ./version.sh
		git tag v7.1.0; ./version.sh
		echo >>version.sh; ./version.sh`, t.TempDir())
	next := regexp.QuoteMeta(DevelopmentVersion())
	want := regexp.MustCompile(`^` + next + `\n` + next + `\.1\.g\w+\n7\.1\.0\n7\.1\.0\+dirty\n$`)
	if out, err := cmd.CombinedOutput(); err != nil || !want.Match(out) {
		t.Errorf("%v:\n%s\nwant %s", err, out, want)
	}
}
