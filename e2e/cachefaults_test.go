package e2e

import (
	"crypto/rand"
	"fmt"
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

func TestAFullCacheDoesNotBlockDeployments(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := inProcess(t, devcluster.Size{Regions: 2, Servers: 1, Caches: 2, Workers: 1, Machines: 2})
	for _, name := range []string{"r1-cache-2", "r2-cache-2"} {
		c.restartWith(name, "20GiB", "64MiB")
	}
	c.applyFilesOnly()
	c.wantData(c.deployRandom(80 << 20))
	(&roomy{cluster: c}).wantCopyWarning(true)
}

func TestStoredReleasesMakeRoomForARollback(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := inProcess(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Workers: 1, Machines: 1})
	block := fmt.Sprintf("object_store { url = %q }\n", "file://"+t.TempDir())
	c.restartWith("r1-cache-1", "", block)
	c.restartWith("r1-server-1", "", block)
	awaitStored(t, c.apis["r1"], 0, time.Time{})
	c.applyFilesOnly()
	first := c.deployRandom(30 << 20)
	c.deployRandom(1 << 20)
	c.deployRandom(50 << 20)
	awaitStored(t, c.apis["r1"], 3, time.Time{})
	r := &roomy{cluster: c, r2: c.apis["r1"]}
	c.restartWith("r1-cache-1", "20GiB", "64MiB")
	r.eraseCaches("r1-cache-1")
	testenv.Until(t, time.Minute, "the running release is refilled", func() bool {
		return strings.Count(mustCLI(t, "app", "releases", "hello"), "caches (r1)") == 2
	})
	mustCLI(t, "rollback", "hello", "--to", "1")
	c.wantData(first)
}

func TestEarlierReleasesOfOtherHomesMakeRoom(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := inProcess(t, devcluster.Size{Regions: 2, Servers: 1, Caches: 1, Workers: 1, Machines: 2})
	c.restartWith("r2-cache-1", "20GiB", "64MiB")
	c.applyFilesOnly()
	for range 4 {
		c.wantData(c.deployRandom(24 << 20))
	}
}

func TestALostArtifactIsStoredWhenItIsPushedAgain(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := inProcess(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Workers: 1, Machines: 1})
	c.applyFilesOnly()
	push := []string{"artifact", "push", "--app", "hello", filepath.Dir(testenv.WriteFile(t, "data", "lost"))}
	mustCLI(t, push...)
	(&roomy{cluster: c}).eraseCaches("r1-cache-1")
	c.restartWith("r1-server-1", "", fmt.Sprintf("object_store { url = %q }\n", "file://"+t.TempDir()))
	awaitStored(t, c.apis["r1"], 0, time.Time{})
	mustCLI(t, push...)
	awaitStored(t, c.apis["r1"], 1, time.Time{})
}

// restartWith replaces the first occurrence of a text in an agent's file.
func (c *cluster) restartWith(name, before, after string) {
	p := c.w.Named(name)
	c.end(name)
	if err := os.WriteFile(p.Config, []byte(strings.Replace(textOf(c.t, p.Config), before, after, 1)), 0o600); err != nil {
		c.t.Fatal(err)
	}
	c.run(p)
}

func (c *cluster) applyFilesOnly() {
	c.use(c.w.Named("r1-server-1"))
	c.apply(c.apis["r1"], newRepo(c.t).app("hello", func(a *starling.App) {
		a.Deploy.Run, a.Deploy.Health, a.Deploy.Keep, a.Deploy.Deadline = nil, nil, 2, starling.Duration(5*time.Minute)
	}))
}

func (c *cluster) deployRandom(bytes int) string {
	data := make([]byte, bytes)
	rand.Read(data)
	out := mustCLI(c.t, "artifact", "push", "--app", "hello", filepath.Dir(testenv.WriteFile(c.t, "data", string(data))))
	mustCLI(c.t, "deploy", "hello", "--artifact", regexp.MustCompile("sha256:[0-9a-f]{64}").FindString(out))
	return string(data)
}

func (c *cluster) wantData(data string) {
	for _, p := range c.w.WithRole(starling.RoleMachine) {
		if textOf(c.t, filepath.Join(filepath.Dir(p.Config), "data/machine/apps/hello/current/data")) != data {
			c.t.Errorf("%s has other content", p.Name)
		}
	}
}

func TestAPushReplacesChunksThatWereDeletedFromDisk(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := inProcess(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Workers: 1, Machines: 1})
	c.applyFilesOnly()
	dir := filepath.Dir(testenv.WriteFile(t, "data", "content"))
	for range 2 {
		mustCLI(t, "artifact", "push", "--app", "hello", dir)
		files, err := filepath.Glob(filepath.Join(filepath.Dir(c.w.Named("r1-cache-1").Config), "data/blobs/chunks/*/*"))
		if err != nil || len(files) != 1 || os.Remove(files[0]) != nil {
			t.Fatalf("the cache has %v: %v", files, err)
		}
	}
}
