package selftest

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/internal/testenv/testdisk"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestRealDiskFaults(t *testing.T) {
	dir := testdisk.New(t, "tmpfs").Dir
	if err := os.WriteFile(filepath.Join(dir, "data"), make([]byte, 8<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		flags   uintptr
		options string
		want    starling.NodeFault
	}{
		{0, "size=8m", starling.FaultDiskFull},
		{0, "size=9m", starling.FaultDiskFull},
		{unix.MS_RDONLY, "size=16m", starling.FaultDiskReadOnly},
		{0, "size=16m", ""},
		{0, "nr_inodes=2", starling.FaultDiskFull},
	} {
		if err := unix.Mount("", dir, "", unix.MS_REMOUNT|c.flags, c.options); err != nil {
			t.Fatal(err)
		}
		if r := NewDisk(dir).Test(t.Context()); r.Fault != c.want {
			t.Errorf("%+v: %+v", c, r)
		}
	}
}

func TestHungDiskBlocksOneWrite(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		writes, seen := 0, []starling.NodeFault{}
		d := &Disk{write: func() error {
			if writes++; writes == 1 {
				time.Sleep(time.Minute + RetryInterval/2)
			}
			return nil
		}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute+2*RetryInterval)
		defer cancel()
		Watch(ctx, d.Test, func(r Result) { seen = append(seen, r.Fault) })
		if writes != 2 || !slices.Equal(seen, []starling.NodeFault{starling.FaultStalled, ""}) {
			t.Errorf("%d writes, faults %q", writes, seen)
		}
	})
}
