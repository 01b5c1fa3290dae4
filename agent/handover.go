package agent

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/sockets"
	"github.com/starlingdeploy/starling/retry"
)

// A release takes over from the one before without a request refused: it starts beside it, listens at the same port
// (see enter.go), and gets nothing but health checks until it is well. Then it gets all new connections, and the one before ends
// what it has under way. Between clients and releases stands nothing but a few instructions in the kernel, for as long as there are
// two. A proxy would cost every request of the app's life for the seconds of a switch.

// Of a handover.
const (
	drainLeast  = 250 * time.Millisecond // for connections that were on their way to a release when another one took over
	drainPause  = 20 * time.Millisecond
	soonDrained = time.Second      // likewise while others wait, unless the app's file says more
	listenFor   = 10 * time.Second // for a release without a health check to listen

	checkMark   = 0xd4            // the traffic class of a health check's packets: DSCP 53, which nothing uses
	markMask    = 0xfc            // the rest of the byte is the network's
	netHeader   = 0xfff00000      // SKF_NET_OFF
	randomWord  = 0xfffff000 + 56 // SKF_AD_OFF + SKF_AD_RANDOM
	ipv4Version = 0x40
)

// door is an address at which a release listens, with one socket or more. The kernel spreads connections over all sockets of an
// address that share it (SO_REUSEPORT), numbered as they began to listen, or as a program attached to one of them says.
type door struct {
	at      netip.AddrPort
	v6      bool
	fd      int // one of the sockets
	sockets int
}

// pack are processes that belong together, each with all that it has started.
type pack []*proc.Process

func (p pack) pids() []int {
	var out []int
	for _, one := range p {
		if one != nil { // it has not started yet
			out = append(out, one.Pids()...)
		}
	}
	return out
}

// handover is under way between two releases, at some ports.
type handover struct {
	ports []uint16
	doors []door // of the release before
}

// beginHandover has the kernel keep all but health checks with the release that runs. Nil: it cannot be handed over.
func beginHandover(before pack, ports []uint16) (*handover, error) {
	doors, err := doorsOf(before, ports)
	if err != nil || len(doors) == 0 {
		return nil, err
	}
	h := &handover{ports: ports, doors: doors}
	for _, d := range doors {
		if err := d.steer(checksToNext(d.sockets)); err != nil {
			h.end()
			return nil, err
		}
	}
	return h, nil
}

// turn gives all new connections to the release that a process is of. It fails if that does not listen wherever the one before
// does.
func (h *handover) turn(to *proc.Process) error {
	now, err := doorsOf(pack{to}, h.ports)
	if err != nil {
		return err
	}
	defer closeDoors(now)
	for _, d := range h.doors {
		i := slices.IndexFunc(now, func(n door) bool { return n.at == d.at && n.v6 == d.v6 })
		if i < 0 {
			return fmt.Errorf("%w: %s", errElsewhere, d.at)
		}
		if err := d.steer(anyOf(d.sockets, now[i].sockets)); err != nil {
			return err
		}
	}
	return nil
}

// turnBack gives all new connections to the release before.
func (h *handover) turnBack() {
	for _, d := range h.doors {
		_ = d.steer(anyOf(0, d.sockets)) // as before, when it went
	}
}

// drain waits until a process has no connection left that came to some ports, within a limit.
func drainOf(p *proc.Process, ctx context.Context, ports []uint16, within time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, max(within, drainLeast))
	defer cancel()
	if retry.Sleep(ctx, hangUpPause) != nil || deserted(ports) || retry.Sleep(ctx, drainLeast-hangUpPause) != nil {
		return
	}
	for retry.Sleep(ctx, drainPause) == nil {
		if busy, err := connectedOf(p, ports); err != nil || !busy {
			return
		}
	}
}

// deserted reports whether some ports surely have no connection, not even one whose handshake is under way. Then none
// is on its way to a release that gets no new ones.
func deserted(ports []uint16) bool {
	const inUse = 1<<1 | 1<<3 | 1<<4 | 1<<5 | 1<<8 | 1<<9 // as in connected, and SYN_RECV
	return !slices.ContainsFunc(ports, func(port uint16) bool {
		all, err := sockets.Query(inUse, port, 0)
		return err != nil || len(all) > 0
	})
}

// end has the kernel choose by itself again. Sockets that are gone need nothing.
func (h *handover) end() {
	for _, d := range h.doors {
		_ = unix.SetsockoptInt(d.fd, unix.SOL_SOCKET, unix.SO_DETACH_REUSEPORT_BPF, 0) // or none was attached
	}
	closeDoors(h.doors)
	h.doors = nil
}

func closeDoors(all []door) {
	for _, d := range all {
		_ = unix.Close(d.fd) // the release has its own
	}
}

// errElsewhere says that the next release does not listen where the one before does.
var errElsewhere = errors.New("it does not listen where the release before does")

var errAloneThere = errors.New("the release before shares its port with nobody")

// doorsOf finds out where the processes of a release listen at some ports.
func doorsOf(p pack, ports []uint16) (out []door, err error) {
	defer func() {
		if err != nil {
			closeDoors(out)
			out = nil
		}
	}()
	pids := p.pids()
	for _, port := range ports {
		all, err := sockets.Listeners(port)
		if err != nil {
			return out, err
		}
		for _, l := range all {
			path, _ := sockets.Find(pids, l.Inode)
			if path == "" {
				continue
			}
			if i := slices.IndexFunc(out, func(d door) bool { return d.at == l.At && d.v6 == l.V6 }); i >= 0 {
				out[i].sockets++
				continue
			}
			var pid, n int
			if _, err := fmt.Sscanf(path, "/proc/%d/fd/%d", &pid, &n); err != nil {
				return out, fmt.Errorf("find the release's socket: %w", err)
			}
			fd, err := sockets.Duplicate(pid, n)
			if err != nil {
				return out, fmt.Errorf("find the release's socket: %w", err)
			}
			out = append(out, door{at: l.At, v6: l.V6, fd: fd, sockets: 1})
			if shared, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT); err != nil || shared == 0 {
				return out, errors.Join(errAloneThere, err)
			}
		}
	}
	return out, nil
}

// connected reports whether any of a process's tree has a connection that came to some ports.
func connectedOf(p *proc.Process, ports []uint16) (bool, error) {
	const standing = 1<<1 | 1<<4 | 1<<5 | 1<<8 | 1<<9 // ESTABLISHED, FIN_WAIT1 and 2, CLOSE_WAIT, LAST_ACK: a program still holds them
	wanted := map[uint64]bool{}
	for _, port := range ports {
		taking, err := sockets.Listeners(port)
		if err != nil {
			return false, err
		}
		for _, l := range taking {
			wanted[l.Inode] = l.Queue > 0
		}
		all, err := sockets.Query(standing, port, 0)
		if err != nil {
			return false, err
		}
		for _, s := range all {
			wanted[s.Inode] = s.Inode != 0
		}
	}
	for _, pid := range p.Pids() {
		if found, _ := sockets.Each(pid, func(_ string, inode uint64) bool { return wanted[inode] }); found { // one that has ended has none
			return true, nil
		}
	}
	return false, nil
}

// without leaves out the listeners of a pack.
func (p pack) without(all []sockets.Listener) []sockets.Listener {
	pids := p.pids()
	return slices.DeleteFunc(slices.Clone(all), func(l sockets.Listener) bool { path, _ := sockets.Find(pids, l.Inode); return path != "" })
}

// steer has the kernel choose by a program among the sockets that listen at a door. A number that there is not leaves the choice
// to the kernel.
func (d door) steer(prog []unix.SockFilter) error {
	err := unix.SetsockoptSockFprog(d.fd, unix.SOL_SOCKET, unix.SO_ATTACH_REUSEPORT_CBPF, &unix.SockFprog{Len: uint16(len(prog)), Filter: &prog[0]})
	if err != nil {
		return fmt.Errorf("steer connections to %s: %w", d.at, err)
	}
	return nil
}

// checksToNext leaves connections to the first sockets, but for health checks, which go to the next one.
func checksToNext(first int) []unix.SockFilter {
	return append([]unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: netHeader},
		{Code: unix.BPF_ALU | unix.BPF_AND | unix.BPF_K, K: 0xf0},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: ipv4Version, Jf: 2},
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: netHeader + 1}, // type of service
		{Code: unix.BPF_JMP | unix.BPF_JA, K: 2},
		{Code: unix.BPF_LD | unix.BPF_H | unix.BPF_ABS, K: netHeader}, // version, traffic class, the flow label's beginning
		{Code: unix.BPF_ALU | unix.BPF_RSH | unix.BPF_K, K: 4},
		{Code: unix.BPF_ALU | unix.BPF_AND | unix.BPF_K, K: markMask},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: checkMark, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: uint32(first)},
	}, anyOf(0, first)...)
}

// anyOf gives connections to n sockets from one on.
func anyOf(from, n int) []unix.SockFilter {
	if n <= 1 {
		return []unix.SockFilter{{Code: unix.BPF_RET | unix.BPF_K, K: uint32(from)}}
	}
	return []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: randomWord},
		{Code: unix.BPF_ALU | unix.BPF_MOD | unix.BPF_K, K: uint32(n)},
		{Code: unix.BPF_ALU | unix.BPF_ADD | unix.BPF_K, K: uint32(from)},
		{Code: unix.BPF_RET | unix.BPF_A},
	}
}
