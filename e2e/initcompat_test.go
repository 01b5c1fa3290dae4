package e2e

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/packaging/released"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/world"
)

func TestInitWritesWhatTheClusterAccepts(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, r := range released.All(t)[2:] { // earlier ones have no proxy
		t.Run(r.Commit, func(t *testing.T) {
			t.Parallel()
			initWritesWhatTheClusterAccepts(t, r)
		})
	}
}

func initWritesWhatTheClusterAccepts(t *testing.T, from released.Release) {
	c := asProcesses(t, world.Size{Regions: 1, Servers: 3, Caches: 1, Machines: 1}, from.Binary(t))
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
	initAndApply(false)
	c.exchange("", servers[0])
	initAndApply(false)
	if _, errs, code := cli(t, "app", "apply", "../examples/hello/starling.hcl"); code == 0 {
		t.Errorf("defaults = 5 was accepted beside older servers: %s", errs)
	}
	c.exchange("", servers[1:]...)
	initAndApply(true)
}
