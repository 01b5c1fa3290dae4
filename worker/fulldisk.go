package worker

import (
	"errors"
	"syscall"
)

// DiskFull reports whether err is due to a full disk or quota. New may then be called again.
func DiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
