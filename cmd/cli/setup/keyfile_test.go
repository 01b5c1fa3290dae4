package setup

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestAppendedKeyIsSavedOrRefused(t *testing.T) {
	const key = "AAAAAAAAAAAAAAAAAAAAAA=="
	for first, want := range map[string]int{string(keyFile([]byte(key))): 2, key: 0} { // 0.4.0 wrote no newline
		seal, offline := testenv.WriteFile(t, "seal.key", first+key), t.TempDir()
		k := RegionKeys{Region: "r", AgentFile: filepath.Join(t.TempDir(), "agent.hcl"), InlineGossip: key, Seal: seal}
		if err := k.Save(offline); (err == nil) != (want > 0) || err != nil && !strings.Contains(err.Error(), seal) {
			t.Errorf("want %d keys: %v", want, err)
		}
		if saved, err := SnapshotKeys(offline, "r"); err != nil || len(saved) != want {
			t.Errorf("saved %d keys, want %d: %v", len(saved), want, err)
		}
	}
}
