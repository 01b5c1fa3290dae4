package cli

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/cmd/cli/workdir"
)

func TestInitNamesTheEditsThatItOverwrites(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("index.html", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if out := mustCLI(t, "init") + mustCLI(t, "init", "--force"); strings.Contains(out, "earlier file") {
		t.Error(out)
	}
	if err := exec.CommandContext(t.Context(), "sed", "-i", "s/# targets/targets/", workdir.AppFileName).Run(); err != nil {
		t.Fatal(err)
	}
	if out := mustCLI(t, "init", "--force"); !strings.Contains(out, "other values for deploy.targets.") {
		t.Error(out)
	}
}
