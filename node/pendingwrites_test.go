package node

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

func TestFailedWriteIsRepeatedUnlessANewerOneSucceeds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var w pendingWrites
		go w.run(t.Context())
		dir := filepath.Join(t.TempDir(), "late")
		write := func(file, text string) error {
			return w.write(file, func() error { return os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600) })
		}
		if write("feed", "old") == nil || write("feed", "new") == nil || write("ticket", "old") == nil {
			t.Fatal("a write without its directory has succeeded")
		}
		time.Sleep(5 * rewriteEvery / 2)
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := write("ticket", "new"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(rewriteEvery)
		for _, file := range []string{"feed", "ticket"} {
			if text, err := os.ReadFile(filepath.Join(dir, file)); string(text) != "new" {
				t.Errorf("%s: %q, %v", file, text, err)
			}
		}
	})
}
