package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWhoHoldsARotationUp(t *testing.T) {
	step := rotationStep(func(starling.Holders) string { return "something" })
	for _, c := range []struct {
		kind               starling.HolderKind
		away, skip, holdUp bool
	}{
		{starling.HolderEnrolled, false, true, true},
		{starling.HolderEnrolled, true, false, false},
		{starling.HolderServer, true, false, true},
		{starling.HolderByHand, true, false, true},
		{starling.HolderMember, true, true, false},
	} {
		waiting, away := step.behind(&starling.CertificateStatus{Holders: []starling.Holders{{Kind: c.kind, Away: c.away, Count: 3, Names: []string{"a"}}}}, c.skip)
		if (waiting != "") != c.holdUp || !strings.Contains(waiting+away, "a and 2 more") {
			t.Errorf("%+v: waits for %q, and not for %q", c, waiting, away)
		}
	}
}

func TestWriteNewKeepsWhatIsThere(t *testing.T) {
	dir := t.TempDir()
	old := filepath.Join(dir, "node-key.pem")
	if err := os.WriteFile(old, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := writeNew(dir, map[string][]byte{"node.pem": nil, "node-key.pem": nil}); err == nil {
		t.Fatal("an old key was overwritten")
	}
	if b, err := os.ReadFile(old); err != nil || string(b) != "old" {
		t.Errorf("the old key holds %q, %v", b, err)
	}
	if _, err := os.Stat(filepath.Join(dir, "node.pem")); err == nil {
		t.Error("the certificate was written beside a key that is not its own")
	}
}
