package selftest

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/testenv/testdisk"
)

func TestInodesAreToldFromSpace(t *testing.T) {
	dir := testdisk.New(t, "tmpfs").Dir
	for options, want := range map[string]Shortage{"size=1g,nr_inodes=1": NoInodes, "size=1m,nr_inodes=500": "", "size=1g,nr_inodes=500": ""} {
		if err := unix.Mount("", dir, "", unix.MS_REMOUNT, options); err != nil {
			t.Fatal(err)
		}
		if err := NewHost(dir).Test(t.Context()).Err; ShortageOf(err) != want {
			t.Errorf("%s: %v, want %q", options, err, want)
		}
	}
}

func TestNoDescriptors(t *testing.T) {
	host := NewHost(t.TempDir())
	if err := host.Test(t.Context()).Err; err != nil {
		t.Fatal(err)
	}
	var old unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &old); err != nil {
		t.Fatal(err)
	}
	for _, limit := range []uint64{0, minFreeDescriptors + 2} {
		err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: limit, Max: old.Max})
		got := host.Test(t.Context()).Err
		if err := errors.Join(err, unix.Setrlimit(unix.RLIMIT_NOFILE, &old)); err != nil {
			t.Fatal(err)
		}
		if ShortageOf(got) != NoDescriptors {
			t.Errorf("limit %d: %v", limit, got)
		}
	}
}

func TestProcessLimitOfAParentGroup(t *testing.T) {
	root := t.TempDir()
	for limit, want := range map[string]bool{"max": false, "100": false, "40": true} {
		for name, text := range map[string]string{"pids.max": limit, "pids.current": "40"} {
			if err := os.WriteFile(filepath.Join(root, name), []byte(text+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got := lacksProcesses(root, "0::/system.slice/starling.service\n"); got != want {
			t.Errorf("limit %s: %t", limit, got)
		}
	}
}
