package e2e

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/world"
)

func TestAFullCacheDoesNotBlockDeployments(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := inProcess(t, world.Size{Regions: 2, Servers: 1, Caches: 2, Workers: 1, Machines: 2})
	for _, name := range []string{"r1-cache-2", "r2-cache-2"} {
		p := c.w.Named(name)
		c.end(name)
		if err := os.WriteFile(p.Config, []byte(strings.Replace(textOf(t, p.Config), "20GiB", "64MiB", 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		c.run(p)
	}
	c.use(c.w.Named("r1-server-1"))
	c.apply(c.apis["r1"], newRepo(t).app("hello", func(a *starling.App) {
		a.Deploy.Run, a.Deploy.Health, a.Deploy.Deadline = nil, nil, starling.Duration(5*time.Minute)
	}))
	data := make([]byte, 80<<20)
	rand.Read(data)
	out := mustCLI(t, "artifact", "push", "--app", "hello", filepath.Dir(testenv.WriteFile(t, "data", string(data))))
	mustCLI(t, "deploy", "hello", "--artifact", regexp.MustCompile("sha256:[0-9a-f]{64}").FindString(out))
	for _, p := range c.w.WithRole(starling.RoleMachine) {
		if textOf(t, filepath.Join(filepath.Dir(p.Config), "data/machine/apps/hello/current/data")) != string(data) {
			t.Errorf("%s has other content", p.Name)
		}
	}
	(&roomy{cluster: c}).wantCopyWarning(true)
}
