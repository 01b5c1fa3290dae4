// Package testdisk gives tests real file systems that can lose power.
package testdisk

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

const imageBytes = 512 << 20 // XFS needs 300 MiB; the image is sparse

// Disk is a file system in memory.
type Disk struct {
	Dir   string // its mount point
	t     *testing.T
	image string
}

// New mounts an empty ext4, xfs or tmpfs. It skips the test without root, loop devices, or support for that file system.
func New(t *testing.T, kind string) *Disk {
	t.Helper()
	d := &Disk{t: t, Dir: t.TempDir()}
	if kind == "tmpfs" {
		if err := unix.Mount("test", d.Dir, kind, 0, ""); err != nil {
			t.Skipf("cannot mount a tmpfs: %v", err)
		}
	} else {
		d.image = filepath.Join(New(t, "tmpfs").Dir, "image")
		d.must(errors.Join(os.WriteFile(d.image, nil, 0o600), os.Truncate(d.image, imageBytes)))
		if err := errors.Join(d.run("mkfs."+kind, "-q", d.image), d.mount()); err != nil {
			t.Skipf("cannot create %s: %v", kind, err)
		}
	}
	t.Cleanup(func() { d.must(unix.Unmount(d.Dir, unix.MNT_DETACH)) })
	return d
}

// CutPower discards all writes that have not reached the device, and fails later ones. With commit, the journal is
// written first, as if its timer had just expired.
func (d *Disk) CutPower(commit bool) {
	const shutdown, flushLog, keepLog = 0x8004587d, 1, 2 // FS_IOC_SHUTDOWN and its flags
	f, err := os.Open(d.Dir)
	d.must(err)
	var own, parent unix.Stat_t
	d.must(errors.Join(unix.Fstat(int(f.Fd()), &own), unix.Stat(filepath.Dir(d.Dir), &parent)))
	if own.Dev == parent.Dev {
		d.t.Fatal("the test disk is not mounted") // the ioctl would stop the host's file system
	}
	flag := keepLog
	if commit {
		flag = flushLog
	}
	d.must(errors.Join(unix.IoctlSetPointerInt(int(f.Fd()), shutdown, flag), f.Close()))
}

// Boot mounts the disk again after CutPower. It uses a copy, since other mount namespaces may keep the failed one mounted.
func (d *Disk) Boot() {
	d.must(d.run("cp", "--sparse=always", d.image, d.image+".next"))
	d.must(errors.Join(unix.Unmount(d.Dir, unix.MNT_DETACH), os.Rename(d.image+".next", d.image), d.mount()))
}

func (d *Disk) mount() error {
	err := d.run("mount", "-o", "loop", d.image, d.Dir)
	if err != nil && d.run("mount", "-o", "loop,nouuid", d.image, d.Dir) == nil { // XFS refuses the copy of a mounted disk
		return nil
	}
	return err
}

func (d *Disk) run(name string, args ...string) error {
	if out, err := exec.CommandContext(d.t.Context(), name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, out)
	}
	return nil
}

func (d *Disk) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}
