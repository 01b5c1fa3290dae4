package devcluster

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"syscall"
)

// Worlds on one computer, those of tests that run side by side for instance, take blocks
// of ports below the ones that the kernel deals out (32768 and above on Linux), each
// under a lock of its own: a port stays a process's while it is down.
const (
	firstPort  = 10240
	blockPorts = 256
	portBlocks = 88
)

// ports deals out loopback ports of the blocks that this world holds.
type ports struct {
	locks []net.Listener // of the blocks held; see reserve
	block int            // to look at next
	next  int            // port to deal out
	left  int            // in the present block
}

// take returns a port of 127.0.0.1 that is free for TCP and UDP.
func (p *ports) take() (int, error) {
	for {
		for ; p.left > 0; p.left-- {
			port := p.next
			p.next++
			if free(port) {
				p.left--
				return port, nil
			}
		}
		if err := p.hold(); err != nil {
			return 0, err
		}
	}
}

// hold locks the next block that no other world has.
func (p *ports) hold() error {
	for ; p.block < portBlocks; p.block++ {
		f, err := reserve(fmt.Sprint("ports-", p.block))
		if errors.Is(err, syscall.EADDRINUSE) {
			continue
		}
		if err != nil {
			return fmt.Errorf("free ports: %w", err)
		}
		p.locks = append(p.locks, f)
		p.next, p.left = firstPort+p.block*blockPorts, blockPorts
		p.block++
		return nil
	}
	return errors.New("no free ports: other local clusters use them all; stop some")
}

// takeThis takes a certain port, unless somebody uses it, or another world that is just starting is about to.
func (p *ports) takeThis(port int) bool {
	held, err := reserve(fmt.Sprint("port-", port))
	if err != nil {
		return false
	}
	if !free(port) {
		held.Close()
		return false
	}
	p.locks = append(p.locks, held)
	return true
}

// reserve takes a name among the abstract sockets. Like ports, those belong to a network namespace and disappear with their process.
func reserve(name string) (net.Listener, error) { return net.Listen("unix", "@starling-"+name) }

// release gives the blocks back.
func (p *ports) release() {
	for _, f := range p.locks {
		f.Close()
	}
	*p = ports{}
}

// free reports whether nobody uses a port now.
func free(port int) bool {
	addr := loopback(port)
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return false
	}
	defer l.Close()
	u, err := net.ListenPacket("udp", addr)
	if err != nil {
		return false
	}
	return u.Close() == nil
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
