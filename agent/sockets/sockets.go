package sockets

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Duplicate copies a descriptor of another process into this one. tid is any thread of that process.
func Duplicate(tid, fd int) (int, error) {
	pid := tid
	if b, err := os.ReadFile("/proc/" + strconv.Itoa(tid) + "/status"); err == nil {
		for line := range strings.Lines(string(b)) {
			if rest, ok := strings.CutPrefix(line, "Tgid:"); ok {
				pid, _ = strconv.Atoi(strings.TrimSpace(rest)) // the kernel writes a number
			}
		}
	}
	of, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return -1, err
	}
	defer unix.Close(of)
	return unix.PidfdGetfd(of, fd, 0)
}

// Listener is a listening TCP socket of this machine.
type Listener struct {
	At     netip.AddrPort // may be a wildcard address
	V6     bool           // an IPv6 socket, which may accept IPv4 connections too
	Inode  uint64
	UID    int
	Queue  int  // length of the accept queue; 0 if sock_diag is unavailable
	V6Only bool // bound to [::] without IPv4; false if sock_diag is unavailable
}

// Listeners returns the listening sockets on a port, or on all ports if it is 0.
func Listeners(port uint16) ([]Listener, error) {
	out, err := Query(1<<tcpListen, port, 0)
	if err == nil {
		return distinct(out), nil
	}
	return readListeners(port) // a container or a sandbox may have no sock_diag
}

// distinct removes duplicates. The kernel lists sockets in batches, and may repeat one if the table changes between them.
func distinct(all []Listener) []Listener {
	seen := map[uint64]bool{}
	return slices.DeleteFunc(all, func(l Listener) bool {
		again := seen[l.Inode]
		seen[l.Inode] = true
		return again
	})
}

// Parts of sock_diag(7), whose structures golang.org/x/sys lacks.
const (
	diagRequestBytes = 56 // struct inet_diag_req_v2
	diagAnswerBytes  = 72 // struct inet_diag_msg
	tcpListen        = 10
	diagBufferBytes  = 32 << 10
	diagWithin       = time.Second
)

// Connected reports whether a local port has a connection, or had one in the last minute.
func Connected(port uint16) (bool, error) {
	const any = 1<<12 - 1                                   // all TCP states
	for _, end := range [][2]uint16{{port, 0}, {0, port}} { // the side that closes first stays in TIME_WAIT
		found, err := Query(any&^(1<<tcpListen), end[0], end[1])
		if err != nil || len(found) > 0 {
			return err == nil, err
		}
	}
	return false, nil
}

// Query lists TCP sockets with sock_diag, by a mask of states, the local port and the remote port. Port 0 matches any.
// For listeners it is much cheaper than the tables in /proc, which walk the whole connection hash table.
func Query(states uint32, port, far uint16) (out []Listener, err error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, fmt.Errorf("query the machine's sockets: %w", err)
	}
	defer unix.Close(fd)
	timeout := unix.NsecToTimeval(int64(diagWithin))
	if err := unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &timeout); err != nil {
		return nil, fmt.Errorf("query the machine's sockets: %w", err)
	}
	buf := make([]byte, diagBufferBytes)
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		request := make([]byte, unix.SizeofNlMsghdr+diagRequestBytes)
		binary.NativeEndian.PutUint32(request, uint32(len(request)))
		binary.NativeEndian.PutUint16(request[4:], unix.SOCK_DIAG_BY_FAMILY)
		binary.NativeEndian.PutUint16(request[6:], unix.NLM_F_REQUEST|unix.NLM_F_DUMP)
		body := request[unix.SizeofNlMsghdr:]
		body[0], body[1] = family, unix.IPPROTO_TCP
		binary.NativeEndian.PutUint32(body[4:], states)
		binary.BigEndian.PutUint16(body[8:], port)
		binary.BigEndian.PutUint16(body[10:], far)
		if err := unix.Sendto(fd, request, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
			return nil, fmt.Errorf("query the machine's sockets: %w", err)
		}
		for done := false; !done; {
			n, _, err := unix.Recvfrom(fd, buf, 0)
			if errors.Is(err, unix.EINTR) {
				continue
			}
			if err != nil {
				return nil, fmt.Errorf("query the machine's sockets: %w", err)
			}
			if out, done, err = readDiag(buf[:n], out); err != nil {
				return nil, err
			}
		}
	}
	return out, nil
}

// diagError describes an error that the kernel has reported in its response.
func diagError(errno unix.Errno) error {
	if errno == unix.ENOENT {
		return errors.New("query the machine's sockets: the kernel has no socket diagnostics: run modprobe tcp_diag")
	}
	return fmt.Errorf("query the machine's sockets: %w", errno)
}

// readDiag appends the sockets in a sock_diag response to out. done is set for the last response.
func readDiag(b []byte, out []Listener) (all []Listener, done bool, err error) {
	messages, err := syscall.ParseNetlinkMessage(b)
	if err != nil {
		return nil, false, fmt.Errorf("query the machine's sockets: %w", err)
	}
	for _, m := range messages {
		switch d := m.Data; {
		case (m.Header.Type == unix.NLMSG_ERROR || m.Header.Type == unix.NLMSG_DONE) && len(d) >= 4 && binary.NativeEndian.Uint32(d) != 0:
			return nil, false, diagError(unix.Errno(-int32(binary.NativeEndian.Uint32(d))))
		case m.Header.Type == unix.NLMSG_DONE:
			return out, true, nil
		case len(d) < diagAnswerBytes:
			return nil, false, fmt.Errorf("query the machine's sockets: unexpected response of %d bytes", len(d))
		default:
			v6 := d[0] == unix.AF_INET6
			ip := netip.AddrFrom4([4]byte(d[8:12]))
			if v6 {
				ip = netip.AddrFrom16([16]byte(d[8:24])).Unmap()
			}
			out = append(out, Listener{netip.AddrPortFrom(ip, binary.BigEndian.Uint16(d[4:])), v6,
				uint64(binary.NativeEndian.Uint32(d[68:])), int(binary.NativeEndian.Uint32(d[64:])), int(binary.NativeEndian.Uint32(d[56:])),
				ip.IsUnspecified() && hasV6Only(d[diagAnswerBytes:])})
		}
	}
	return out, false, nil
}

// hasV6Only looks for the attribute INET_DIAG_SKV6ONLY.
func hasV6Only(attributes []byte) bool {
	const v6Only = 11
	for b := attributes; len(b) > unix.SizeofRtAttr; {
		if binary.NativeEndian.Uint16(b[2:]) == v6Only {
			return b[unix.SizeofRtAttr] != 0
		}
		size := max(int(binary.NativeEndian.Uint16(b)), unix.SizeofRtAttr)
		b = b[min((size+3)&^3, len(b)):]
	}
	return false
}

// ListenersOf returns the listening sockets in a process's network namespace.
func ListenersOf(pid int) ([]Listener, error) {
	return readTables("/proc/"+strconv.Itoa(pid)+"/net", 0)
}

// readListeners reads the listeners from the tables in /proc/net.
func readListeners(port uint16) ([]Listener, error) { return readTables("/proc/net", port) }

func readTables(dir string, port uint16) ([]Listener, error) {
	four, err := listenersIn(dir+"/tcp", false, port)
	if err != nil {
		return nil, err
	}
	six, err := listenersIn(dir+"/tcp6", true, port)
	if errors.Is(err, fs.ErrNotExist) { // a kernel without IPv6
		err = nil
	}
	return distinct(append(four, six...)), err
}

// listenersIn reads one table, in which listeners come first.
func listenersIn(path string, v6 bool, port uint16) ([]Listener, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read the machine's listeners: %w", err)
	}
	defer f.Close()
	var out []Listener
	lines := bufio.NewScanner(f)
	lines.Scan() // the names of the columns
	for lines.Scan() {
		c := strings.Fields(lines.Text())
		if len(c) < 10 {
			return nil, fmt.Errorf("read the machine's listeners: %s has an invalid line %.100q", path, lines.Text())
		}
		if c[3] != "0A" { // TCP_LISTEN
			break
		}
		at, err := socketAddress(c[1])
		if err != nil {
			return nil, fmt.Errorf("read the machine's listeners: %s: %w", path, err)
		}
		if port != 0 && at.Port() != port {
			continue
		}
		inode, err := strconv.ParseUint(c[9], 10, 64)
		if err != nil {
			return nil, fmt.Errorf("read the machine's listeners: %s: %w", path, err)
		}
		uid, err := strconv.Atoi(c[7])
		if err != nil {
			return nil, fmt.Errorf("read the machine's listeners: %s: %w", path, err)
		}
		out = append(out, Listener{At: at, V6: v6, Inode: inode, UID: uid})
	}
	return out, lines.Err()
}

// socketAddress parses an address in /proc/net: hexadecimal 32-bit words in native byte order, and the port.
func socketAddress(s string) (netip.AddrPort, error) {
	words, port, _ := strings.Cut(s, ":")
	b, err := hex.DecodeString(words)
	if err != nil || len(b) != 4 && len(b) != 16 {
		return netip.AddrPort{}, fmt.Errorf("%.60q is not an address", s)
	}
	for i := 0; i < len(b); i += 4 {
		binary.NativeEndian.PutUint32(b[i:], binary.BigEndian.Uint32(b[i:]))
	}
	n, err := strconv.ParseUint(port, 16, 16)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("%.60q is not an address", s)
	}
	ip, _ := netip.AddrFromSlice(b)
	return netip.AddrPortFrom(ip.Unmap(), uint16(n)), nil
}

// Receivers returns the listeners on a port that may get a connection to an address. The kernel prefers an exact match,
// then a wildcard of the same family, then a dual-stack IPv6 wildcard. With SO_REUSEPORT there may be several.
func Receivers(all []Listener, to netip.Addr) []Listener {
	to = to.Unmap().WithZone("")
	for _, takes := range []func(Listener) bool{
		func(l Listener) bool { return l.At.Addr() == to },
		func(l Listener) bool { return l.At.Addr().IsUnspecified() && l.V6 == to.Is6() },
		func(l Listener) bool { return l.At.Addr().IsUnspecified() && l.V6 && to.Is4() },
	} {
		some := slices.DeleteFunc(slices.Clone(all), func(l Listener) bool { return !takes(l) })
		if len(some) > 0 {
			return some
		}
	}
	return nil
}

// Find returns the /proc path of the descriptor with which one of the processes holds a socket, or "". hidden reports
// that permission to inspect some of them was denied.
func Find(pids []int, inode uint64) (path string, hidden bool) {
	for _, pid := range pids {
		found, err := Each(pid, func(at string, n uint64) bool {
			if n == inode {
				path = at
			}
			return n == inode
		})
		if found {
			return path, false
		}
		hidden = hidden || errors.Is(err, fs.ErrPermission)
	}
	return "", hidden
}

// Each calls stop with the sockets that a process holds, until it returns true.
func Each(pid int, stop func(path string, inode uint64) bool) (stopped bool, err error) {
	dir := filepath.Join("/proc", strconv.Itoa(pid), "fd")
	f, err := os.Open(dir)
	if err != nil {
		return false, err
	}
	defer f.Close()
	names, err := f.Readdirnames(-1)
	if err != nil {
		return false, err
	}
	for _, name := range names {
		path := dir + "/" + name
		if inode, ok := InodeAt(path); ok && stop(path, inode) {
			return true, nil
		}
	}
	return false, nil
}

// InodeAt returns the inode for a descriptor's /proc path, or false if it is not a socket.
func InodeAt(path string) (uint64, bool) {
	to, err := os.Readlink(path)
	if err != nil {
		return 0, false
	}
	text, ok := strings.CutPrefix(to, "socket:[")
	if !ok {
		return 0, false
	}
	inode, err := strconv.ParseUint(strings.TrimSuffix(text, "]"), 10, 64)
	return inode, err == nil
}

// AllProcesses lists the processes of this machine that can be seen.
func AllProcesses() []int {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil
	}
	var out []int
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			out = append(out, pid)
		}
	}
	return out
}

// UnixListeners returns the inodes of the Unix sockets that take connections.
func UnixListeners() (map[uint64]bool, error) {
	const acceptsFlag = "00010000" // __SO_ACCEPTCON
	b, err := os.ReadFile("/proc/net/unix")
	if err != nil {
		return nil, fmt.Errorf("read the machine's listeners: %w", err)
	}
	out := map[uint64]bool{}
	for line := range strings.Lines(string(b)) {
		c := strings.Fields(line) // Num RefCount Protocol Flags Type St Inode Path
		if len(c) < 7 || c[3] != acceptsFlag {
			continue
		}
		if inode, err := strconv.ParseUint(c[6], 10, 64); err == nil {
			out[inode] = true
		}
	}
	return out, nil
}
