package packaging

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"
)

const (
	rootVariable     = "STARLING_DEBIAN_ROOT" // made by debian-root.sh
	stepTimeout      = 3 * time.Minute
	sharedFolder     = "/srv/shared" // the same on all hosts, and where their scripts begin
	variablesOfShell = "/root/variables"
)

// sh runs a script on this computer, at the top of the repository.
func sh(t *testing.T, script string, args ...string) string {
	t.Helper()
	cmd := exec.Command("bash", append([]string{"-euo", "pipefail", "-c", script, "bash"}, args...)...)
	cmd.Dir = ".."
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

func eventually(t *testing.T, try func() error) {
	t.Helper()
	for end := time.Now().Add(stepTimeout); ; time.Sleep(500 * time.Millisecond) {
		err := try()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatal(err)
		}
	}
}

// try runs a script as root. What it exports holds for later ones, as in one terminal.
func (h *host) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(h.t.Context(), stepTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nsenter", "--target", h.pid, "--all", "--root", "--wd", "bash", "-eu", "-c",
		fmt.Sprintf("touch %[1]s; . %[1]s; cd %s; trap 'echo \"failed: $BASH_COMMAND\"' ERR\n%s\nexport -p >%[1]s", variablesOfShell, sharedFolder, script))
	cmd.Env = []string{"PATH=/usr/local/bin:/usr/sbin:/usr/bin", "HOME=/root", "DEBIAN_FRONTEND=noninteractive"}
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s# %s\n%s%w", h.name, script, out, err)
	}
	return strings.TrimSpace(string(out)), err
}

func (h *host) run(script string) string {
	h.t.Helper()
	out, err := h.try(script)
	if err != nil {
		h.t.Fatal(err)
	}
	return out
}

// says runs a script whose output must have all of some texts.
func (h *host) says(script string, texts ...string) {
	h.t.Helper()
	if err := h.check(script, texts); err != nil {
		h.t.Error(err)
	}
}

// await repeats a script until it succeeds, and its output has all of some texts.
func (h *host) await(script string, texts ...string) {
	h.t.Helper()
	eventually(h.t, func() error { return h.check(script, texts) })
}

func (h *host) check(script string, texts []string) error {
	out, err := h.try(script)
	for _, text := range texts {
		if err == nil && !strings.Contains(out, text) {
			err = fmt.Errorf("%s# %s\n%s\nlacks %q", h.name, script, out, text)
		}
	}
	return err
}

func (h *host) write(file, content string) {
	h.t.Helper()
	h.run("cat >" + file + " <<'END'\n" + content + "\nEND")
}
