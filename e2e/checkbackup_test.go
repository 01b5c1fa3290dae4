package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestAnIncompleteBackupFailsTheCheckAndRestoresWithAWarning(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s, bucket := newSite(t), t.TempDir()
	block := testenv.WriteFile(t, "store.hcl", fmt.Sprintf("object_store {\nurl = %q\nsnapshot_every = \"1s\"\n}\n", "file://"+bucket))
	s.setUp("h1", "cluster", "init", "--role=server,cache", "--object-store", block)
	api, offline := s.operate("h1"), s.etc("h1", "offline")
	s.setUp("h2", "cluster", "join", tokenIn(mustCLI(t, "cluster", "token", "--role=machine", "--tag=role=web")))
	(&scalingGroup{company: s.company, api: api}).deployVersion("v1")
	status := awaitStored(t, api, 1, time.Now().Add(time.Second))
	s.destroyAndWait("h1")
	s.destroyAndWait("h2")

	check := []string{"cluster", "check-backup", "--offline", offline, "--object-store", block}
	if out := mustCLI(t, append(check, "--json")...); !strings.Contains(out, `"snapshot_time"`) || !strings.Contains(out, status.Directory) {
		t.Error(out)
	}
	s.ok(os.RemoveAll(filepath.Join(bucket, status.Directory, "chunks")))
	wantReport := func(want int) func(string, string, int) {
		return func(out, errs string, code int) {
			if code != want || !strings.Contains(errs, "app web, release 1") {
				t.Errorf("exit %d, want %d: %s%s", code, want, out, errs)
			}
		}
	}
	wantReport(1)(cli(t, check...))
	for _, flag := range []string{"--dry-run", "--force=false"} {
		wantReport(0)(s.try("h3", "cluster", "init", "--role=server,cache", "--restore", offline, "--object-store", block, flag))
	}
}
