package agent

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestFullDiskIsReportedAsAiling(t *testing.T) {
	for errno, want := range map[syscall.Errno]bool{syscall.ENOSPC: true, syscall.EDQUOT: true, syscall.ENOENT: false} {
		m := starling.MachineReport{App: "a", State: starling.MachineFetching}
		flagFullDisk(&m, &fs.PathError{Op: "write", Path: syscall.ENOSPC.Error(), Err: errno}) // the text must not decide
		if m.State != starling.MachineFetching || m.Ailing != want || strings.Contains(m.Reason, "disk is full") != want {
			t.Errorf("%v: %+v", errno, m)
		}
	}
}

func TestRollbackStartsOnAFullDisk(t *testing.T) {
	t.Parallel()
	disk := t.TempDir()
	if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=16m"); err != nil {
		t.Skip("cannot mount a small disk:", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(disk, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1", func(c *Config) { c.DataDir = disk }, kept(t))
	m.dir = disk
	m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy)
	m.deploy(smallFiles("v2", "ok"), starling.MachineHealthy)
	if err := os.WriteFile(m.app("data", "huge"), make([]byte, 16<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the disk is not full: %v", err)
	}
	if m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy); m.version() != "v1" {
		t.Errorf("%s answers", m.version())
	}
}
