package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/packaging/released"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestInitWritesWhatTheClusterAccepts(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	released.Sample(t, released.All(t)[2:], initWritesWhatTheClusterAccepts) // earlier ones have no proxy
}

func initWritesWhatTheClusterAccepts(t *testing.T, from released.Release) {
	c := asProcesses(t, devcluster.Size{Regions: 1, Servers: 3, Caches: 1, Machines: 1}, from.Binary(t))
	servers := c.w.WithRole(starling.RoleServer)
	c.use(servers[0])
	dir := filepath.Dir(testenv.WriteFile(t, "Procfile", "web: ./serve\n"))
	initAndApply := func(upgraded bool) {
		wantTraffic := upgraded || from.Level >= 6
		c.eventually(time.Minute, func() error {
			mustCLI(t, "init", dir, "--force", "--name=shop", "--git=https://git.example/shop")
			if _, errs, code := cli(t, "app", "apply", filepath.Join(dir, "starling.hcl")); code != 0 {
				return fmt.Errorf("apply: %s", errs)
			}
			app, err := c.client(servers[0]).App(t.Context(), "shop")
			if err == nil && (app.Deploy.Strategy.Traffic != nil) != wantTraffic {
				return fmt.Errorf("traffic analysis is %+v", app.Deploy.Strategy.Traffic)
			}
			if err == nil && (app.Deploy.Defaults == starling.Defaults5) != upgraded {
				return fmt.Errorf("defaults are %d", app.Deploy.Defaults)
			}
			return err
		})
	}
	if from.Level >= 7 { // it knows defaults = 5
		initAndApply(true)
		return
	}
	initAndApply(false)
	_, errs, _ := cli(t, "app", "apply", "../examples/hello/starling.hcl")
	testenv.WantLines(t, errs, "the servers are too old")
	c.exchange("", servers[0])
	initAndApply(false)
	if _, errs, code := cli(t, "app", "apply", "../examples/hello/starling.hcl"); code == 0 {
		t.Errorf("defaults = 5 was accepted beside older servers: %s", errs)
	}
	c.exchange("", servers[1:]...)
	initAndApply(true)
}

func TestCompatAndDefaults5DuringAnUpgradeFrom04(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := asProcesses(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Machines: 1}, released.All(t)[3].Binary(t))
	server := c.w.WithRole(starling.RoleServer)[0]
	c.use(server)
	setenv(t, "STARLING_COMPAT", "0.3")
	api := c.client(server)
	release := c.staged(api, "v1", starling.Strategy{})
	c.succeeds(api, c.submit(api, release), 1)
	succeedsWithWarning := func(warning string, args ...string) {
		t.Helper()
		if _, errs, code := cli(t, args...); code != 0 || !strings.Contains(errs, warning) {
			t.Errorf("%v: exit %d, want 0 and %q:\n%s", args, code, warning, errs)
		}
	}
	succeedsWithWarning("too old for STARLING_COMPAT", "app", "stop", "files")

	c.exchange("", server)
	succeedsWithWarning("created with the defaults of 0.4.0", "app", "apply", testenv.WriteFile(t, "new.hcl", "app \"new\" {\ndeploy {}\n}"))
	mustCLI(t, "app", "apply", testenv.WriteFile(t, "files.hcl", `app "files" {
		deploy {
			defaults = 5
			run      = ["sleep", "900"]
		}
	}`))
	c.succeeds(api, c.submit(api, release), 1) // on the machine of 0.4.0
}
