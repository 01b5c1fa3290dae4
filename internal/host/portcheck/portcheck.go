// Package portcheck tests whether ports can be reached, and answers such tests on ports that are not in use yet.
package portcheck

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"strconv"
	"sync"
	"time"
)

const (
	timeout  = 2 * time.Second
	udpTries = 3

	// SmallPacket is the least UDP payload that QUIC answers.
	SmallPacket = 1200
	// MaxPorts bounds one Probe.
	MaxPorts = 8
)

// Port is a TCP or UDP port.
type Port struct {
	UDP    bool `json:"udp,omitempty"`
	Number int  `json:"number"`
}

func (p Port) network() string {
	if p.UDP {
		return "udp"
	}
	return "tcp"
}

func (p Port) String() string { return strconv.Itoa(p.Number) + "/" + p.network() }

// Probe returns those of a host's ports that do not answer.
func Probe(ctx context.Context, host string, ports []Port) (closed []Port) {
	errs := make([]error, len(ports))
	var all sync.WaitGroup
	for i, p := range ports {
		all.Go(func() {
			if addr := net.JoinHostPort(host, strconv.Itoa(p.Number)); p.UDP {
				errs[i] = UDP(ctx, addr, SmallPacket)
			} else {
				errs[i] = TCP(ctx, addr)
			}
		})
	}
	all.Wait()
	for i, err := range errs {
		if err != nil {
			closed = append(closed, ports[i])
		}
	}
	return closed
}

// TCP connects and disconnects.
func TCP(ctx context.Context, addr string) error {
	conn, err := (&net.Dialer{Timeout: timeout}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	return conn.Close()
}

// UDP sends an unfragmented datagram of size bytes and waits for any reply. The packet has a reserved QUIC version, to
// which every QUIC endpoint replies (RFC 9000, sections 6 and 15).
func UDP(ctx context.Context, addr string, size int) (err error) {
	conn, err := (&net.Dialer{Timeout: timeout, Control: dontFragment}).DialContext(ctx, "udp", addr)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	packet := make([]byte, size)
	copy(packet, "\xc0\x1a\x2a\x3a\x4a\x08"+rand.Text()[:8])
	for range udpTries {
		if err = conn.SetDeadline(time.Now().Add(timeout / udpTries)); err == nil {
			_, err = conn.Write(packet)
		}
		if err == nil {
			_, err = conn.Read(make([]byte, size))
		}
		if err == nil || ctx.Err() != nil {
			break
		}
	}
	return err
}

// Listeners answer probes.
type Listeners struct {
	sockets []io.Closer
	running sync.WaitGroup
}

// Listen binds the ports on ip and answers probes until Close. It fails if a port is in use.
func Listen(ip string, ports []Port) (*Listeners, error) {
	l := &Listeners{}
	for _, p := range ports {
		if err := l.add(p, net.JoinHostPort(ip, strconv.Itoa(p.Number))); err != nil {
			return nil, errors.Join(err, l.Close())
		}
	}
	return l, nil
}

func (l *Listeners) add(p Port, addr string) error {
	if !p.UDP {
		socket, err := net.Listen("tcp", addr) // the kernel completes handshakes
		if err == nil {
			l.sockets = append(l.sockets, socket)
		}
		return err
	}
	socket, err := net.ListenPacket("udp", addr)
	if err != nil {
		return err
	}
	l.sockets = append(l.sockets, socket)
	l.running.Go(func() {
		for one := make([]byte, 1); ; {
			_, from, err := socket.ReadFrom(one)
			if err != nil {
				return
			}
			_, _ = socket.WriteTo(one, from) // a lost answer fails the probe
		}
	})
	return nil
}

// Close frees the ports.
func (l *Listeners) Close() (err error) {
	for _, socket := range l.sockets {
		err = errors.Join(err, socket.Close())
	}
	l.running.Wait()
	return err
}
