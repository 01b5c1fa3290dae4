package world

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"github.com/starlingdeploy/starling/internal/fsutil"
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
	locks []*os.File // of the blocks held; the kernel unlocks them when this process ends
	block int        // to look at next
	next  int        // port to deal out
	left  int        // in the present block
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
		name := filepath.Join(os.TempDir(), fmt.Sprintf("starling-ports-%d.lock", p.block))
		f, err := fsutil.Lock(name, 0)
		if errors.Is(err, fsutil.ErrLocked) || errors.Is(err, os.ErrPermission) { // the file stays the first user's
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
	return fmt.Errorf("free ports: other worlds on this computer have them all, or %s cannot be written to: stop some, or set TMPDIR", os.TempDir())
}

// takeThis takes a certain port, unless somebody uses it, or another world that is just starting is about to.
func (p *ports) takeThis(port int) bool {
	lock, err := fsutil.Lock(filepath.Join(os.TempDir(), fmt.Sprintf("starling-port-%d.lock", port)), 0)
	if err != nil { // another user's world may have it: there are other ports
		return false
	}
	if !free(port) {
		lock.Close()
		return false
	}
	p.locks = append(p.locks, lock)
	return true
}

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
