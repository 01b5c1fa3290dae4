package rawsock

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// maxRawWriteBytes leaves larger writes to an ordinary call. That wakes the monitor thread, which preempts a long copy.
const maxRawWriteBytes = 16 << 10

// Read is read(2) for a non-blocking socket.
func Read(fd int, b []byte) (int, error) {
	return result(syscall.RawSyscall6(unix.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), 0, 0, 0))
}

// Write is write(2) for a non-blocking socket.
func Write(fd int, b []byte) (int, error) {
	if len(b) > maxRawWriteBytes {
		return unix.Write(fd, b)
	}
	data := unsafe.Pointer(unsafe.SliceData(b))
	return result(syscall.RawSyscall6(unix.SYS_SENDTO, uintptr(fd), uintptr(data), uintptr(len(b)), unix.MSG_NOSIGNAL, 0, 0))
}

// Pending returns the events of poll(2) that are pending, without waiting.
func Pending(fd int, events int16) int16 {
	p, timeout := unix.PollFd{Fd: int32(fd), Events: events}, unix.Timespec{}
	for errno := unix.EINTR; errno == unix.EINTR; {
		_, _, errno = syscall.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&p)), 1, uintptr(unsafe.Pointer(&timeout)), 0, 0, 0)
	}
	return p.Revents
}

func result(n, _ uintptr, errno syscall.Errno) (int, error) {
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
