package stall

import (
	"net"

	"golang.org/x/sys/unix"
)

// socketBytes returns how much the peer has acknowledged or sent, or 0 if that is unknown. The kernel accepts megabytes
// at once, so writes do not show the progress of a slow upload.
func socketBytes(conn net.Conn) uint64 {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return 0
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return 0
	}
	var info *unix.TCPInfo
	query := func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) }
	if raw.Control(query) != nil || err != nil {
		return 0
	}
	return info.Bytes_acked + info.Bytes_received
}
