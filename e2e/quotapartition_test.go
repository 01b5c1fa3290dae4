package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAQuotaKeepsWhatAnAbsentRegionAccepted(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := inProcess(t, devcluster.Size{Regions: 2, Servers: 1, Caches: 1, Workers: 1, Machines: 2})
	c.applyFilesOnly()
	c.apply(c.apis["r2"], newRepo(t).app("other", func(a *starling.App) { a.Deploy.Run, a.Deploy.Health = nil, nil }))
	push := func(app, content string) string {
		file := testenv.WriteFile(t, "data", content)
		if err := os.Chtimes(file, time.Unix(1, 0), time.Unix(1, 0)); err != nil {
			t.Fatal(err)
		}
		return regexp.MustCompile("sha256:[0-9a-f]{64}").FindString(mustCLI(t, "artifact", "push", "--app", app, filepath.Dir(file)))
	}
	listed := func(digest string) bool { return strings.Contains(mustCLI(t, "artifact", "list", "--json"), digest) }
	mustCLI(t, "app", "quota", "set", "hello", "--artifacts", "5", "--yes")
	shared, unused, newest := push("hello", "shared"), push("hello", "unused"), push("hello", "newest")
	home, away := c.w.Named("r1-server-1"), c.w.Named("r2-server-1")
	c.use(away)
	testenv.Until(t, time.Minute, "r2 knows the quota and the artifacts", func() bool { return listed(newest) })
	c.end(home.Name)
	push("other", "shared")
	c.end(away.Name)
	c.run(home)
	c.use(home)
	testenv.Until(t, time.Minute, "the quota is lowered", func() bool {
		_, _, code := cli(t, "app", "quota", "set", "hello", "--artifacts", "1", "--yes")
		return code == 0
	})
	time.Sleep(3 * time.Second) // several rounds of enforcement
	c.run(away)
	testenv.Until(t, 2*time.Minute, "the quota deletes the unused artifact", func() bool { return !listed(unused) })
	if !listed(shared) {
		t.Error("the other app's artifact was deleted")
	}
}
