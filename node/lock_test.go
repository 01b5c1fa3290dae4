package node

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// Who held the data directory may need a moment to be gone; who stays is not waited for.
func TestDataDirIsHadAMomentLater(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	dir := t.TempDir()
	unlock, err := LockDataDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := LockDataDir(dir); err == nil {
		t.Fatal("two processes have one data directory")
	}
	time.AfterFunc(lockWithin/6, unlock)
	again, err := LockDataDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	again()
}
