package e2e

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// The worker that has built an app builds it again; when that is gone, another one does, with the same build cache.
func TestAnotherWorkerIsWarm(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := inProcess(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Workers: 2, Machines: 1})
	api, r := c.apis["r1"], newRepo(t)
	c.apply(api, r.app("hello", func(a *starling.App) {
		a.Build.Command = []string{"sh", "-c", `cp -R src out; made="$XDG_CACHE_HOME/made"; if [ -e "$made" ]; then echo it is WARM; else echo it is COLD; echo 1 >"$made"; fi`}
	}))
	builds := map[string]int{} // by worker
	build := func(version string) (worker, log string) {
		t.Helper()
		d := c.deploy(api, "hello", r.commit(release(version, true)), starling.PhaseSucceeded)
		var out bytes.Buffer
		if _, err := api.BuildLog(t.Context(), d.ID, 0, false, &out); err != nil {
			t.Fatal(err)
		}
		if !d.Sandboxed {
			t.Skip("workers share build caches only if builds have a sandbox: apt-get install bubblewrap")
		}
		worker, _, _ = strings.Cut(d.Worker, "/")
		builds[worker]++
		c.eventually(time.Minute, func() error { // the next build would end the save, or find the worker still tidying up
			if n := c.count(c.w.Named(worker), "build cache saved"); n < builds[worker] {
				return fmt.Errorf("%d caches are saved", n)
			}
			return nil
		})
		return worker, out.String()
	}
	first, log := build("v1")
	if !strings.Contains(log, "it is COLD") {
		t.Errorf("the first build:\n%s", log)
	}
	for _, version := range []string{"v2", "v3"} {
		if again, log := build(version); again != first || !strings.Contains(log, "it is WARM") || strings.Contains(log, "restored") {
			t.Errorf("built by %s, before by %s:\n%s", again, first, log)
		}
	}
	c.end(first)
	if other, log := build("v4"); other == first || !strings.Contains(log, "restored the build cache") || !strings.Contains(log, "it is WARM") {
		t.Errorf("built by %s, before by %s:\n%s", other, first, log)
	}
}
