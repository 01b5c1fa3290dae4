package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/config/appfile"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// guideBlock returns a section's first code block in a language, with port in place of 8080.
func guideBlock(t *testing.T, page, section, language string, port int) string {
	t.Helper()
	return strings.ReplaceAll(blockOf(t, page, section, language), "8080", strconv.Itoa(port))
}

// deployWithPage writes an index page into dir, deploys dir to the only machine, and returns the deployment's ID.
func (c *cluster) deployWithPage(app, dir, page string) string {
	c.t.Helper()
	if err := os.WriteFile(filepath.Join(dir, "index.html"), []byte(page), 0o644); err != nil {
		c.t.Fatal(err)
	}
	api := c.apis["r1"]
	record, err := push(c.t, api, app, dir)
	if err != nil {
		c.t.Fatal(err)
	}
	d := c.submit(api, starling.Submission{App: app, Artifact: record.Digest})
	c.succeeds(api, d, 1)
	return d.ID
}

func TestStaticSiteRunsWithoutAccessToTheAgentsBinary(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	program, private := textOf(t, "/proc/self/exe"), t.TempDir()
	bin := filepath.Join(private, "starling")
	const suffix = "of an earlier version"
	install := exec.CommandContext(t.Context(), "sh", "-c", `cat >"$0" && chmod 700 "$0" "$1"`, bin, private) // a child writes it, to avoid ETXTBSY
	install.Stdin = strings.NewReader(program + suffix)
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c := asProcesses(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Machines: 1}, bin)
	if err := errors.Join(os.Remove(bin), os.Chmod(filepath.Dir(private), 0o711)); err != nil {
		t.Fatal(err)
	}
	port := testenv.FreePort(t)
	apps, err := appfile.Parse("starling.hcl", []byte(guideBlock(t, "assets.md", "Static sites", "hcl", port)))
	if err != nil {
		t.Fatal(err)
	}
	if os.Geteuid() == 0 {
		apps[0].Deploy.User = "nobody"
	}
	c.apply(c.apis["r1"], apps[0])
	machine := c.w.WithRole(starling.RoleMachine)[0]
	for dir := filepath.Dir(machine.Config); strings.HasPrefix(dir, c.w.Dir); dir = filepath.Dir(dir) {
		if err := os.Chmod(dir, 0o711); err != nil {
			t.Fatal(err)
		}
	}
	serves := func(page, binary string) {
		t.Helper()
		testenv.Until(t, time.Minute, "the site serves "+page, func() bool { return get(t.Context(), fmt.Sprintf("http://127.0.0.1:%d/users/7", port)) == page })
		path := mustCLI(t, "run", "site", "--addr", c.apis["r1"].Origins()[0], "--", "printenv", "STARLING_BIN")
		if textOf(t, strings.TrimSpace(path)) != binary {
			t.Errorf("%s is not the agent's binary", path)
		}
	}
	c.deployWithPage("site", t.TempDir(), "one")
	serves("one", program+suffix)
	c.exchange("", machine)
	c.deployWithPage("site", t.TempDir(), "two")
	serves("two", program)
}
