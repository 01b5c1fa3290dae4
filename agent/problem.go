package agent

import (
	"errors"
	"syscall"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/agent/health"
	"github.com/starlingdeploy/starling/internal/host/selftest"
)

// problemOf describes an error to package appstate, which knows no system errors. It returns nil for nil.
func problemOf(err error) *appstate.Problem {
	if err == nil {
		return nil
	}
	p := &appstate.Problem{Cause: health.CauseOf(err), Disk: selftest.FaultOf(err)}
	p.Text, p.Parts = applog.FailureOf(err).Encode()
	for _, errno := range []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT} {
		if errors.Is(err, errno) {
			p.Errno = errno.Error()
		}
	}
	return p
}

func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
