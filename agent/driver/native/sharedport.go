package native

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/sockets"
	"github.com/starlingdeploy/starling/internal/base/retry"
)

// sharedPort steers connections while a new process listens at the addresses of the previous release.
// The previous release's listeners come first in the kernel's numbering, for as long as they stay open.
type sharedPort struct {
	ports  []uint16
	rivals members
	old    []sockets.Group
}

// findSharedPort fails unless the rivals are the only listeners on the ports, and another process can join them.
func findSharedPort(rivals members, ports []uint16, checked uint16) (*sharedPort, error) {
	old, err := sockets.GroupsOf(rivals.pids(), ports)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(old, func(g sockets.Group) bool { return checked == 0 || g.At.Port() == checked }) {
		return nil, errors.New("the previous release does not listen on the new one's port")
	}
	for _, g := range old {
		if g.Others > 0 {
			return nil, fmt.Errorf("another program is also listening on %s", g.At)
		}
		if _, err := g.Binding(); err != nil {
			return nil, err
		}
	}
	return &sharedPort{ports: ports, rivals: rivals, old: old}, nil
}

// listening returns the ports on which the previous release listens.
func (s *sharedPort) listening() (ports []uint16) {
	for _, g := range s.old {
		ports = append(ports, g.At.Port())
	}
	return slices.Compact(ports)
}

// steerOld attaches a program through the previous release's listeners. program gets their number.
func (s *sharedPort) steerOld(program func(n int) sockets.Program) error {
	groups, err := sockets.GroupsOf(s.rivals.pids(), s.ports)
	for _, g := range groups {
		err = errors.Join(err, g.Steer(program(len(g.Inodes))))
	}
	return err
}

// gate keeps clients with the previous release and sends health checks to the new one.
func (s *sharedPort) gate() error { return s.steerOld(sockets.ChecksAfter) }

// turnBack gives all connections to the previous release.
func (s *sharedPort) turnBack() error {
	return s.steerOld(func(n int) sockets.Program { return sockets.AnyOf(0, n) })
}

// verify fails with driver.ErrStopFirst if steering no longer separates the releases.
func (s *sharedPort) verify() error {
	for _, g := range s.old {
		all, err := sockets.Listeners(g.At.Port())
		if err != nil {
			return err
		}
		for _, l := range all {
			if sockets.IndexOf(s.old, sockets.Address{At: l.At, V6: l.V6}) < 0 {
				return fmt.Errorf("%w: the new release listens on %s instead of %s", driver.ErrStopFirst, l.At, g.At)
			}
		}
		for _, inode := range g.Inodes {
			// The kernel lists in pieces and can miss a socket while others open, so look twice.
			has := func(l sockets.Listener) bool { return l.Inode == inode }
			if slices.ContainsFunc(all, has) {
				continue
			}
			if again, err := sockets.Listeners(g.At.Port()); err != nil || !slices.ContainsFunc(again, has) {
				return errors.Join(fmt.Errorf("%w: it closed a listener on %s", driver.ErrStopFirst, g.At), err)
			}
		}
	}
	return nil
}

// awaitAddresses gives a healthy process time to listen wherever the previous release does.
func (s *sharedPort) awaitAddresses(ctx context.Context, m *member) error {
	for waiting := within(otherPortsTimeout); waiting() && m.running(); {
		groups, err := sockets.GroupsOf(members{m}.pids(), s.ports)
		if err != nil || !slices.ContainsFunc(s.old, func(g sockets.Group) bool { return sockets.IndexOf(groups, g.Address) < 0 }) {
			return err
		}
		if err := retry.Sleep(ctx, pollPause); err != nil {
			return err
		}
	}
	return nil
}

// turn gives new connections to m. With spread they go to all of its listeners. Without, they go to the first,
// whose number stays valid while the previous release closes its own.
func (s *sharedPort) turn(m *member, spread bool) error {
	groups, err := sockets.GroupsOf(members{m}.pids(), s.ports)
	for _, g := range groups {
		if n := len(g.Inodes); g.Others > 0 {
			if !spread {
				n = 1
			}
			err = errors.Join(err, g.Steer(sockets.AnyOf(g.Others, n)))
		}
	}
	return err
}

// endSteering lets the kernel choose among the listeners of processes that have their ports to themselves again.
func endSteering(alone members) {
	alone.each(func(m *member) {
		if m.private != nil {
			return
		}
		_, groups := m.shareableListeners()
		for _, g := range groups {
			if m.driver.standby.holds([]uint16{g.At.Port()}) {
				continue
			}
			if err := g.Steer(nil); err != nil {
				m.log.Warn("cannot restore the kernel's load balancing across the release's listeners", "error", err)
			}
		}
		m.sharing.Store(false)
	})
}
