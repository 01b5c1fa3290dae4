package fsutil

import (
	"errors"
	"syscall"
)

// IgnoringEINTR repeats a system call while a signal interrupts it.
func IgnoringEINTR(call func() error) error {
	for {
		if err := call(); !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}
