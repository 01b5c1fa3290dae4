package agent

import (
	"errors"
	"syscall"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// flagFullDisk marks a report as ailing if the machine waits for disk space. Cells forward the reasons of ailing and
// failed machines only. The machine has not failed: it retries, and continues once there is space.
func flagFullDisk(m *starling.MachineReport, cause error) {
	if m.State == starling.MachineFailed || m.State == starling.MachineHealthy || m.Ailing {
		return
	}
	for _, errno := range []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT} {
		if errors.Is(cause, errno) {
			// Without the file name, which changes with each retry and would cause a new report each time.
			m.Ailing, m.Reason = true, "the machine's disk is full: "+errno.Error()
		}
	}
}

func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
