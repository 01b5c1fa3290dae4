package keyfiles

import (
	"os"
	"path/filepath"
	"testing"
)

func TestWriteNewKeepsWhatIsThere(t *testing.T) {
	dir := t.TempDir()
	old := filepath.Join(dir, "node-key.pem")
	if err := os.WriteFile(old, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := WriteNew(dir, map[string][]byte{"node.pem": nil, "node-key.pem": nil}); err == nil {
		t.Fatal("an old key was overwritten")
	}
	if b, err := os.ReadFile(old); err != nil || string(b) != "old" {
		t.Errorf("the old key holds %q, %v", b, err)
	}
	if _, err := os.Stat(filepath.Join(dir, "node.pem")); err == nil {
		t.Error("the certificate was written beside a key that is not its own")
	}
}
