//go:build linux

package cli

import (
	"path/filepath"
	"testing"
)

func TestDevKeepsEarlierWorlds(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, want := range []string{"dev", "dev-2", "dev-3"} {
		if dir, _, err := devDir("", false); err != nil || filepath.Base(dir) != want {
			t.Errorf("%s, want %s: %v", dir, want, err)
		}
	}
	if _, _, err := devDir(".starling/dev", false); exitCode(err) != exitUsage {
		t.Errorf("a folder that was named is not empty: %v", err)
	}
}
