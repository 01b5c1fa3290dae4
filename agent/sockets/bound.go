package sockets

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
)

// BoundUDP returns the ports of this machine's unconnected UDP sockets, by inode.
func BoundUDP() (map[uint64]uint16, error) {
	const unconnected = "07" // TCP_CLOSE
	ports := map[uint64]uint16{}
	for _, table := range []string{"/proc/net/udp", "/proc/net/udp6"} {
		b, err := os.ReadFile(table)
		if errors.Is(err, fs.ErrNotExist) { // a kernel without IPv6
			continue
		} else if err != nil {
			return nil, fmt.Errorf("list UDP sockets: %w", err)
		}
		for line := range strings.Lines(string(b)) {
			c := strings.Fields(line)
			if len(c) < 10 || c[3] != unconnected {
				continue
			}
			at, errAt := socketAddress(c[1])
			inode, errInode := strconv.ParseUint(c[9], 10, 64)
			if err := errors.Join(errAt, errInode); err != nil {
				return nil, fmt.Errorf("list UDP sockets: %s: %w", table, err)
			}
			ports[inode] = at.Port()
		}
	}
	return ports, nil
}

// EphemeralPorts returns the range from which the kernel picks ports for clients.
func EphemeralPorts() (from, to uint16, err error) {
	b, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range")
	if err == nil {
		_, err = fmt.Sscan(string(b), &from, &to)
	}
	return from, to, err
}

// BoundUnix returns the names of the Unix listeners and datagram sockets in a process's network namespace, by inode.
// Abstract names start with @.
func BoundUnix(pid int) (map[uint64]string, error) {
	const listening, datagram = "00010000", "0002"
	b, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/net/unix")
	if err != nil {
		return nil, fmt.Errorf("list Unix sockets: %w", err)
	}
	names := map[uint64]string{}
	for line := range strings.Lines(string(b)) {
		c := strings.Fields(line) // Num RefCount Protocol Flags Type St Inode Path
		if len(c) < 8 || c[3] != listening && c[4] != datagram {
			continue
		}
		if inode, err := strconv.ParseUint(c[6], 10, 64); err == nil {
			names[inode] = strings.Join(c[7:], " ")
		}
	}
	return names, nil
}
