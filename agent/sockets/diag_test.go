package sockets

import (
	"encoding/binary"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// Without inet_diag the kernel responds with an error. Without only tcp_diag it ends an empty list with one.
func TestMissingKernelModulesAreNamed(t *testing.T) {
	response := func(kind uint16, errno unix.Errno) []byte {
		b := make([]byte, unix.SizeofNlMsghdr+4)
		binary.NativeEndian.PutUint32(b, uint32(len(b)))
		binary.NativeEndian.PutUint16(b[4:], kind)
		binary.NativeEndian.PutUint32(b[unix.SizeofNlMsghdr:], uint32(-int32(errno)))
		return b
	}
	for _, kind := range []uint16{unix.NLMSG_ERROR, unix.NLMSG_DONE} {
		if _, _, err := readDiag(response(kind, unix.ENOENT), nil); err == nil || !strings.Contains(err.Error(), "modprobe tcp_diag") {
			t.Errorf("message type %d: %v", kind, err)
		}
	}
	if _, done, err := readDiag(response(unix.NLMSG_DONE, 0), nil); !done || err != nil {
		t.Errorf("the end of a list: done %t, %v", done, err)
	}
}
