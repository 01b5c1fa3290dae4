package rawsock

import (
	"encoding/binary"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

const maxBatch = 32

// mmsghdr is the structure of recvmmsg(2).
type mmsghdr struct {
	unix.Msghdr
	received uint32
}

// UDP is a view of a UDP socket. Writes may be concurrent; reads must not be.
type UDP struct {
	conn *net.UDPConn
	raw  syscall.RawConn
	ipv6 bool

	read        call
	readHeaders [maxBatch]mmsghdr
	readParts   [maxBatch]parts

	writing     sync.Mutex
	write       call
	writeHeader unix.Msghdr
	writeParts  parts
}

// parts holds what a message header points to.
type parts struct {
	address sockaddr
	data    unix.Iovec
}

func (p *parts) header(data, control []byte) unix.Msghdr {
	p.data.Base = unsafe.SliceData(data)
	p.data.SetLen(len(data))
	h := unix.Msghdr{Name: &p.address[0], Namelen: uint32(len(p.address)), Iov: &p.data, Iovlen: 1, Control: unsafe.SliceData(control)}
	h.SetControllen(len(control))
	return h
}

// NewUDP returns a view of conn, which the caller still closes.
func NewUDP(conn *net.UDPConn) (*UDP, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	u := &UDP{conn: conn, raw: raw, ipv6: len(conn.LocalAddr().(*net.UDPAddr).IP) == net.IPv6len}
	u.read.init(unix.SYS_RECVMMSG)
	u.write.init(unix.SYS_SENDMSG)
	return u, nil
}

// ReadBatch is like [ipv4.PacketConn.ReadBatch], for messages of one buffer each.
func (u *UDP) ReadBatch(ms []ipv4.Message, flags int) (int, error) {
	ms = ms[:min(len(ms), maxBatch)]
	for i := range ms {
		u.readHeaders[i].Msghdr = u.readParts[i].header(ms[i].Buffers[0], ms[i].OOB)
	}
	u.read.set(unsafe.Pointer(&u.readHeaders), len(ms), flags)
	if err := u.raw.Read(u.read.attempt); err != nil {
		return 0, err
	}
	if u.read.errno != 0 {
		return 0, &net.OpError{Op: "read", Net: "udp", Source: u.conn.LocalAddr(), Err: os.NewSyscallError("recvmmsg", u.read.errno)}
	}
	for i := range u.read.result {
		m, h := &ms[i], &u.readHeaders[i]
		m.N, m.NN, m.Flags = int(h.received), int(h.Controllen), int(h.Flags)
		if i > 0 && u.readParts[i].address == u.readParts[i-1].address {
			m.Addr = ms[i-1].Addr
		} else {
			m.Addr = u.readParts[i].address.decode()
		}
	}
	return u.read.result, nil
}

// WriteMsgUDP is like [net.UDPConn.WriteMsgUDP].
func (u *UDP) WriteMsgUDP(b, oob []byte, addr *net.UDPAddr) (n, oobn int, err error) {
	address, ok := encode(addr.AddrPort(), u.ipv6)
	if !ok {
		return u.conn.WriteMsgUDP(b, oob, addr)
	}
	u.writing.Lock()
	defer u.writing.Unlock()
	u.writeParts.address = address
	u.writeHeader = u.writeParts.header(b, oob)
	u.write.set(unsafe.Pointer(&u.writeHeader), 0, 0)
	if err := u.raw.Write(u.write.attempt); err != nil {
		return 0, 0, err
	}
	if u.write.errno != 0 {
		err := os.NewSyscallError("sendmsg", u.write.errno)
		return 0, 0, &net.OpError{Op: "write", Net: "udp", Source: u.conn.LocalAddr(), Addr: addr, Err: err}
	}
	return u.write.result, len(oob), nil
}

// sockaddr is a sockaddr_in or sockaddr_in6: see ip(7) and ipv6(7).
type sockaddr [unix.SizeofSockaddrInet6]byte

// encode returns false for an address that package net has to interpret or refuse.
func encode(to netip.AddrPort, ipv6 bool) (s sockaddr, ok bool) {
	ip := to.Addr().Unmap()
	if !ip.IsValid() || ip.IsUnspecified() || ip.Zone() != "" {
		return s, false
	}
	binary.BigEndian.PutUint16(s[2:], to.Port())
	bytes := ip.As16()
	if ipv6 {
		binary.NativeEndian.PutUint16(s[:], unix.AF_INET6)
		copy(s[8:], bytes[:])
	} else {
		binary.NativeEndian.PutUint16(s[:], unix.AF_INET)
		copy(s[4:], bytes[12:])
	}
	return s, ipv6 || ip.Is4()
}

func (s *sockaddr) decode() *net.UDPAddr {
	addr := &net.UDPAddr{Port: int(binary.BigEndian.Uint16(s[2:]))}
	if binary.NativeEndian.Uint16(s[:]) == unix.AF_INET {
		addr.IP = slices.Clone(s[4:8])
		return addr
	}
	addr.IP = slices.Clone(s[8:24])
	if scope := binary.NativeEndian.Uint32(s[24:]); scope != 0 {
		addr.Zone = strconv.Itoa(int(scope))
	}
	return addr
}
