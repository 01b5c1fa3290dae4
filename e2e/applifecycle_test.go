package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// An app is restarted, stopped, started and deleted by a user's commands, on machines of this version and of the one
// before. What it has written stays until that is to go, too.
func TestAppFromRestartToDeletion(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	old := previousBinary(t)
	c := asProcesses(t, devcluster.Size{Regions: 1, Servers: 3, Caches: 1, Workers: 1, Machines: 3})
	machines := c.w.WithRole(starling.RoleMachine)
	c.exchange(old, machines[2])
	c.use(c.w.Named("r1-server-1"))
	api, r := c.apis["r1"], newRepo(t)
	files := release("v1", true)
	files["src/serve"] = "#!/bin/sh\necho $$ >> \"$STARLING_DATA_DIR/runs\"\nexec sleep 100000\n"
	sha, app := r.commit(files), r.app("web", func(a *starling.App) { a.Deploy.Targets = "" })
	c.apply(api, app)
	c.deploy(api, "web", sha, starling.PhaseSucceeded)
	c.everywhere("web", "v1")
	folder := func(m *devcluster.Proc) string {
		return filepath.Join(filepath.Dir(m.Config), "data", "machine", "apps", "web")
	}
	runs := func(m *devcluster.Proc) int {
		b, err := os.ReadFile(filepath.Join(folder(m), "data", "runs"))
		if err != nil {
			return -1
		}
		return strings.Count(string(b), "\n")
	}

	mustCLI(t, "app", "restart", "web")
	for _, m := range machines[:2] {
		if n := runs(m); n != 2 {
			t.Errorf("%s: started %d times after a restart, want 2", m.Name, n)
		}
	}
	mustCLI(t, "app", "stop", "web")
	c.everywhere("web", "")
	mustCLI(t, "app", "start", "web", "--at-once")
	c.everywhere("web", "v1")

	mustCLI(t, "app", "delete", "web")
	c.everywhere("web", "")
	if _, errs, code := cli(t, "app", "show", "web"); code != exitFailed || !strings.Contains(errs, "not found") {
		t.Errorf("the deleted app is shown: exit %d, %s", code, errs)
	}
	if said := mustCLI(t, "history", "web"); !strings.Contains(said, "delete of ") || !strings.Contains(said, "restart of ") {
		t.Errorf("its history: %s", said)
	}
	left := func(want string) {
		t.Helper()
		c.eventually(20*time.Second, func() error {
			for _, m := range machines[:2] {
				var names []string
				all, _ := os.ReadDir(folder(m)) // none: nothing is left
				for _, e := range all {
					names = append(names, e.Name())
				}
				if got := strings.Join(names, " "); got != want {
					return fmt.Errorf("%s has %q, want %q", m.Name, got, want)
				}
			}
			return nil
		})
	}
	left("data")

	c.apply(api, app)
	c.deploy(api, "web", sha, starling.PhaseSucceeded)
	c.everywhere("web", "v1")
	if n := runs(machines[0]); n != 4 {
		t.Errorf("the new app of that name finds %d starts in its data, want 4", n)
	}

	c.submit(api, starling.Submission{App: "web", SHA: r.commit(release("v2", false))})
	if _, errs, code := cli(t, "app", "delete", "web", "--data"); code != exitFailed || !strings.Contains(errs, "--force") {
		t.Errorf("deleted while a release is on its way: exit %d, %s", code, errs)
	}
	mustCLI(t, "app", "delete", "web", "--data", "--force")
	left("")
	c.sameState()
}
