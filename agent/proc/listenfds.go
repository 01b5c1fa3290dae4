package proc

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// A program that knows the protocol of sd_listen_fds(3) is given the sockets at which it is to listen: descriptors from 3 on. So it may
// listen at ports for which its user has no right, and shares them with the next release also where the agent is not root.

const firstListenFD = 3

// passedSocket is one of them, with its name.
type passedSocket struct {
	name string
	file *os.File
}

// openSockets opens a socket for each port in an environment, on all addresses of the machine. taken says whether somebody else has a port.
func openSockets(env []string, taken func(port uint16) bool) (out []passedSocket, err error) {
	defer func() {
		if err != nil {
			closeSockets(out)
			out = nil
		}
	}()
	sorted := slices.Sorted(slices.Values(env)) // PORT comes before PORT_ADMIN
	for _, e := range sorted {
		variable, _, _ := strings.Cut(e, "=")
		ports := PortsOf([]string{e})
		if len(ports) == 0 {
			continue
		}
		if taken(ports[0]) {
			return out, fmt.Errorf("listen at port %d: %w", ports[0], unix.EADDRINUSE)
		}
		f, err := listenAt(ports[0])
		if err != nil {
			return out, fmt.Errorf("listen at port %d: %w", ports[0], err)
		}
		name := "main"
		if rest, ok := strings.CutPrefix(variable, "PORT_"); ok {
			name = strings.ToLower(rest)
		}
		out = append(out, passedSocket{name, f})
	}
	return out, nil
}

// listenAt opens a socket that the next release can share.
func listenAt(port uint16) (*os.File, error) {
	fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, unix.IPPROTO_TCP)
	var at unix.Sockaddr = &unix.SockaddrInet6{Port: int(port)}
	if errors.Is(err, unix.EAFNOSUPPORT) { // a kernel without IPv6
		fd, err = unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, unix.IPPROTO_TCP)
		at = &unix.SockaddrInet4{Port: int(port)}
	}
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), net.JoinHostPort("", strconv.Itoa(int(port))))
	if _, both := at.(*unix.SockaddrInet6); both {
		err = unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, 0)
	}
	for _, option := range []int{unix.SO_REUSEADDR, unix.SO_REUSEPORT} {
		if err == nil {
			err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, option, 1)
		}
	}
	if err == nil {
		err = unix.Bind(fd, at)
	}
	if err == nil {
		err = unix.Listen(fd, unix.SOMAXCONN)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func closeSockets(all []passedSocket) {
	for _, s := range all {
		_ = s.file.Close() // the program has its own
	}
}

// takeSockets moves the sockets that came after the keeper's to where a program looks for them, and returns where the keeper's is now,
// and the variables that go with them.
func takeSockets(names []string) (keeper int, env []string, err error) {
	if len(names) == 0 {
		return enterFD, nil, nil
	}
	keeper, err = unix.FcntlInt(enterFD, unix.F_DUPFD_CLOEXEC, firstListenFD+len(names)+1)
	if err != nil {
		return 0, nil, err
	}
	for i := range names {
		if err := unix.Dup3(enterFD+1+i, firstListenFD+i, 0); err != nil {
			return keeper, nil, err
		}
	}
	unix.CloseOnExec(enterFD + len(names))
	return keeper, []string{
		"LISTEN_PID=" + strconv.Itoa(os.Getpid()), "LISTEN_FDS=" + strconv.Itoa(len(names)), "LISTEN_FDNAMES=" + strings.Join(names, ":"),
	}, nil
}
