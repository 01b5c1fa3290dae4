package rawsock

import (
	"syscall"
	"unsafe"
)

// call is a reusable system call of the form f(fd, pointer, count, flags), which makes no allocation.
type call struct {
	attempt func(fd uintptr) (done bool) // for syscall.RawConn

	pointer      unsafe.Pointer
	count, flags int

	result int
	errno  syscall.Errno
}

func (c *call) init(trap uintptr) {
	c.attempt = func(fd uintptr) bool {
		for {
			result, _, errno := syscall.RawSyscall6(trap, fd, uintptr(c.pointer), uintptr(c.count), uintptr(c.flags), 0, 0)
			if errno != syscall.EINTR {
				c.result, c.errno = int(result), errno
				return errno != syscall.EAGAIN
			}
		}
	}
}

func (c *call) set(pointer unsafe.Pointer, count, flags int) {
	c.pointer, c.count, c.flags = pointer, count, flags
}
