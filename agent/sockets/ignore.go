package sockets

import (
	"errors"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// dropSYN is a socket filter that drops the first packet of each TCP connection. It sees packets from the TCP header on.
var dropSYN = Program{
	{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: 13},
	{Code: unix.BPF_ALU | unix.BPF_AND | unix.BPF_K, K: 0x12},        // SYN and ACK
	{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: 0x02, Jf: 1}, // SYN alone
	{Code: unix.BPF_RET | unix.BPF_K, K: 0},
	{Code: unix.BPF_RET | unix.BPF_K, K: 0xffffffff},
}

// IgnoreNewConnections makes the listeners of some processes ignore connection attempts, or undoes that. Clients keep
// trying, and are refused once the listeners close, so they know that nothing has reached the program.
func IgnoreNewConnections(pids []int, ports []uint16, ignore bool) error {
	groups, err := GroupsOf(pids, ports)
	if len(groups) == 0 {
		return err
	}
	held := HeldBy(pids)
	for _, g := range groups {
		for _, inode := range g.Inodes {
			g.path = held[inode]
			err = errors.Join(err, g.borrow(func(fd int) error { return filterSYN(fd, ignore) }))
		}
	}
	return err
}

func filterSYN(fd int, ignore bool) error {
	if ignore {
		return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(dropSYN)), Filter: &dropSYN[0]})
	}
	attached, length := make(Program, len(dropSYN)), uint32(len(dropSYN)) // in instructions
	_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_SOCKET, unix.SO_GET_FILTER,
		uintptr(unsafe.Pointer(&attached[0])), uintptr(unsafe.Pointer(&length)), 0)
	if errno != 0 || !slices.Equal(attached, dropSYN) { // none, or the program's own
		return nil
	}
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0)
}
