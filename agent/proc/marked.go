package proc

import (
	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/sockets"
)

// MarkConnections has a command's own connections marked as health checks, which reach the new release where two share a port.
// keeper is a program that calls KeepRelease. It needs CanSharePorts.
func (c *Command) MarkConnections(keeper []string) {
	c.Entrance = &Entrance{Keeper: keeper, Call: unix.SYS_CONNECT, observe: func(n *seccompNotice) {
		if fd, err := sockets.Duplicate(int(n.Pid), int(int32(n.Args[0]))); err == nil {
			_, _ = sockets.MarkCheck(fd, false), sockets.MarkCheck(fd, true) // each fails for a socket of another family
			_ = unix.Close(fd)                                               // the command keeps its own
		}
	}}
}
