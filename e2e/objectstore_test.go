package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/objectstore/storetest"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// awaitStored waits until the store has exactly n artifacts, and a snapshot from after since.
func awaitStored(t *testing.T, api *client.Client, n int, since time.Time) (status *starling.ObjectStoreStatus) {
	t.Helper()
	testenv.Eventually(t, 5*time.Minute, func() error {
		regions, err := api.Regions(t.Context())
		if err != nil {
			return err
		}
		if status = regions[0].ObjectStore; status == nil || status.Stored != n || status.Backlog != 0 || !status.LastSnapshot.After(since) {
			return fmt.Errorf("object store: %+v", status)
		}
		return nil
	})
	return status
}

func TestEverythingIsRestoredFromTheObjectStore(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	store := storetest.Start(t)
	proxy := store.InjectFaults(t, 10)
	s, block := newSite(t), testenv.WriteFile(t, "store.hcl", store.Block("snapshot_every = \"2s\"\nsnapshots_kept = 3"))
	join := func(host string, flags ...string) {
		s.setUp(host, "cluster", "join", tokenIn(mustCLI(t, append([]string{"cluster", "token"}, flags...)...)))
	}
	s.setUp("h1", "cluster", "init", "--role=server,cache,machine", "--tag=role=web", "--object-store", block)
	api := s.operate("h1")
	deploy := func(n int) { (&scalingGroup{company: s.company, api: api}).deployVersion(fmt.Sprint("v", n)) }
	deploy(1)
	_, err := api.SetSecret(t.Context(), "web", "WORD", []byte("kept in the store"))
	s.ok(err)
	awaitStored(t, api, 1, time.Time{})
	proxy.Down.Store(true)
	deploy(2)
	s.shows("artifacts 1, backlog 1", "status")
	s.shows("AccessDenied", "status")
	proxy.Down.Store(false)
	for n := 3; n <= 20; n++ {
		deploy(n)
	}
	first := awaitStored(t, api, 20, time.Now().Add(time.Second))
	if log := textOf(t, s.etc("h1", "agent.hcl.log")); strings.Contains(log, storetest.AccessKey) || strings.Contains(log, storetest.SecretKey) {
		t.Error("the log contains credentials")
	}

	offline := t.TempDir()
	s.ok(os.CopyFS(offline, os.DirFS(s.etc("h1", "offline"))))
	check := []string{"cluster", "check-backup", "--offline", offline, "--object-store", block, "--read-data"}
	s.shows("2 of 2 complete", check...)
	s.destroy("h1")
	s.setUp("h2", "cluster", "init", "--role=server", "--restore", offline, "--object-store", block)
	api = s.operate("h2")
	var artifacts []starling.Artifact
	if out := mustCLI(t, "artifact", "list", "--json"); json.Unmarshal([]byte(out), &artifacts) != nil || len(artifacts) != 20 {
		t.Fatalf("artifacts after the restore: %s", out)
	}
	s.eventually(time.Minute, func() error { // there is no cache yet
		_, err := api.Manifest(t.Context(), artifacts[0].Digest)
		return err
	})
	join("h3", "--role=cache") // it gets the block from the server
	join("h4", "--role=machine", "--tag=role=web")
	if _, err := os.Stat(s.etc("h4", "object-store.credentials")); err == nil {
		t.Error("a machine has the store's credentials")
	}
	runs := func(version string) {
		testenv.Until(t, 2*time.Minute, "the new machine runs "+version, func() bool {
			text, err := os.ReadFile(s.roots["h4"] + "/var/lib/starling/machine/apps/web/current/version")
			return err == nil && string(text) == version+"\n"
		})
	}
	runs("v20")
	mustCLI(t, "rollback", "web", "--to", "1")
	runs("v1")
	if res, err := api.Reseal(t.Context()); err != nil || len(res.Closed) > 0 {
		t.Errorf("secrets: %+v, %v", res, err)
	}

	// The only copy of a release is damaged.
	awaitStored(t, api, 20, time.Time{})
	all, err := api.Readiness(t.Context(), "web")
	s.ok(err)
	lost := all[slices.IndexFunc(all, func(r starling.ReleaseStatus) bool { return r.Number == 5 })].Artifact
	encoded, err := api.Manifest(t.Context(), lost)
	s.ok(err)
	m, err := starling.DecodeManifest(encoded)
	s.ok(err)
	objects, err := filepath.Glob(filepath.Join(store.Dir, "*/*/*/chunks/*", m.Chunks[0].Digest.Hex()+"*"))
	s.ok(err)
	intact := textOf(t, objects[0])
	overwrite := func(content string) {
		for _, object := range objects {
			s.ok(os.WriteFile(object, []byte(content), 0o600))
		}
	}
	overwrite(strings.Repeat("x", len(intact)))
	if out, errs, code := cli(t, "rollback", "web", "--to", "5"); code == 0 || !strings.Contains(out+errs, "are gone") {
		t.Errorf("rollback to a damaged release: exit %d: %s%s", code, out, errs)
	}
	runs("v1")
	overwrite(intact)

	// A quota reaches the new directory, and leaves the old one alone.
	second := awaitStored(t, api, 20, time.Time{})
	mustCLI(t, "app", "quota", "set", "web", "--artifacts", "5", "--yes")
	indexes := func(dir string) int {
		files, err := filepath.Glob(filepath.Join(store.Dir, dir, "indexes/*/*"))
		s.ok(err)
		return len(files)
	}
	testenv.Until(t, 2*time.Minute, "the quota reaches the store", func() bool { return indexes(second.Directory) == 5 && indexes(first.Directory) == 20 })

	fetch := []string{"cluster", "fetch-snapshot", filepath.Join(t.TempDir(), "snapshot"), "--offline", offline, "--object-store", block}
	refuses(t, "several directories")(cli(t, fetch...))
	mustCLI(t, append(fetch, "--from", first.Directory)...)
	mustCLI(t, "operator", "snapshot", "inspect", fetch[2])
}
