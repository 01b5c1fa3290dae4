package agent

import (
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"github.com/starlingdeploy/starling"
)

func TestFullDiskIsReportedAsAiling(t *testing.T) {
	for errno, want := range map[syscall.Errno]bool{syscall.ENOSPC: true, syscall.EDQUOT: true, syscall.ENOENT: false} {
		r, err := newReporter(nil, nil), &fs.PathError{Op: "write", Path: "file", Err: errno}
		r.put(starling.MachineReport{App: "a", State: starling.MachineFetching, Reason: err.Error()})
		if m := r.latest()[0]; m.State != starling.MachineFetching || m.Ailing != want || strings.Contains(m.Reason, "disk is full") != want {
			t.Errorf("%v: %+v", errno, m)
		}
	}
}
