//go:build linux

package devcmd

import (
	"path/filepath"
	"testing"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
)

func TestDevKeepsEarlierWorlds(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, want := range []string{"dev", "dev-2", "dev-3"} {
		if dir, _, err := devDir("", false); err != nil || filepath.Base(dir) != want {
			t.Errorf("%s, want %s: %v", dir, want, err)
		}
	}
	if _, _, err := devDir(".starling/dev", false); exit.Code(err) != exit.Usage {
		t.Errorf("a folder that was named is not empty: %v", err)
	}
}
