package proc

import (
	"errors"
	"io/fs"
	"os/exec"
	"syscall"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// StartFailureStatus returns the exit status that shells use for a command that could not be started.
func StartFailureStatus(err error) int {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return 127
	}
	return 126
}

// EndedAs describes a command's exit. cause is why it was cancelled, or nil.
func EndedAs(err, cause error) *starling.RunEnded {
	e := &starling.RunEnded{}
	if cause != nil {
		e.Reason = cause.Error()
	}
	exit, ok := errors.AsType[*exec.ExitError](err)
	if !ok {
		if err != nil {
			e.Status, e.Reason = 126, err.Error()
		}
		return e
	}
	if e.Status = exit.ExitCode(); e.Status < 0 {
		e.Status = 128 + int(exit.Sys().(syscall.WaitStatus).Signal())
		if cause == nil {
			e.Reason = err.Error()
		}
	}
	return e
}
