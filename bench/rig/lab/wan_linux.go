package lab

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	maxWANHosts    = 32
	maxReadFrames  = 2048                  // from one device in one step
	maxIdle        = 50 * time.Millisecond // until Close is noticed
	forwarderNice  = -10                   // a real link does not wait for the CPU
	tcpBufferBytes = "4096 131072 134217728"
)

// WANConfig describes hosts with a long link between each pair.
type WANConfig struct {
	Hosts      int
	Link       func(from, to int) Link
	UplinkMbit map[int]float64 // by host: a limit on all that it sends
	Queue      time.Duration   // depth of each drop-tail queue
	Seed       uint64
}

// WAN emulates long links in user space, so it needs no netem. Each host has one TUN device,
// and one goroutine forwards between all of them. It is safe for concurrent use.
type WAN struct {
	hosts   []Host
	byAddr  map[[4]byte]int
	devices []unix.PollFd
	closing atomic.Bool
	done    chan error

	mu    sync.Mutex
	paths [][]path // by sender, then receiver
}

// NewWAN creates the hosts and starts forwarding. The process must have been isolated by Isolate.
func NewWAN(cfg WANConfig) (*WAN, error) {
	switch {
	case cfg.Hosts < 2 || cfg.Hosts > maxWANHosts:
		return nil, fmt.Errorf("lab: %d hosts, want 2 to %d", cfg.Hosts, maxWANHosts)
	case !Isolated():
		return nil, errors.New("lab: not isolated")
	}
	if err := run("mount -t tmpfs none /run/netns"); err != nil {
		return nil, err
	}
	w := &WAN{byAddr: map[[4]byte]int{}, done: make(chan error, 1)}
	for from := range cfg.Hosts {
		if err := w.addHost(hostAt(from)); err != nil {
			return nil, errors.Join(err, w.removeHosts())
		}
		uplink := &bottleneck{mbit: cfg.UplinkMbit[from], queue: cfg.Queue}
		paths := make([]path, cfg.Hosts)
		for to := range paths {
			link := cfg.Link(from, to)
			paths[to] = path{
				link: link, uplink: uplink, own: bottleneck{mbit: link.Mbit, queue: cfg.Queue},
				random: rand.New(rand.NewPCG(cfg.Seed, uint64(from*maxWANHosts+to))),
			}
		}
		w.paths = append(w.paths, paths)
	}
	go func() { w.done <- w.forward() }()
	return w, nil
}

func (w *WAN) addHost(h Host) error {
	if err := run("ip netns add " + h.Name); err != nil {
		return err
	}
	w.byAddr[netip.MustParseAddr(h.IP).As4()] = len(w.hosts)
	w.hosts = append(w.hosts, h)
	err := h.Do(func() error {
		fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		w.devices = append(w.devices, unix.PollFd{Fd: int32(fd), Events: unix.POLLIN})
		// The default buffers would limit TCP before the link does. Both settings belong to the namespace.
		return errors.Join(attachTUN(fd),
			os.WriteFile("/proc/sys/net/ipv4/tcp_rmem", []byte(tcpBufferBytes), 0),
			os.WriteFile("/proc/sys/net/ipv4/tcp_wmem", []byte(tcpBufferBytes), 0))
	})
	if err != nil {
		return fmt.Errorf("lab: set up /dev/net/tun on %s: %w", h.Name, err)
	}
	return batch("ip -n "+h.Name, []string{"link set lo up", "addr add " + h.IP + "/16 dev wan", "link set wan txqueuelen 16384 up"})
}

func attachTUN(fd int) error {
	req, err := unix.NewIfreq("wan")
	if err != nil {
		return err
	}
	req.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, req); err != nil {
		return err
	}
	const tcp, udp = unix.TUN_F_CSUM | unix.TUN_F_TSO4, unix.TUN_F_USO4 | unix.TUN_F_USO6
	err = unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, tcp|udp)
	if errors.Is(err, unix.EINVAL) { // before Linux 6.2
		return unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, tcp)
	}
	return err
}

func (w *WAN) forward() error {
	runtime.LockOSThread() // never unlocked: the thread and its priority end with the goroutine
	// Without CAP_SYS_NICE the links still work, with more jitter.
	if err := unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), forwarderNice); err != nil && !errors.Is(err, os.ErrPermission) {
		return fmt.Errorf("lab: raise the forwarder's priority: %w", err)
	}
	buf, began := make([]byte, maxFrameBytes), time.Now()
	for !w.closing.Load() {
		now := time.Since(began)
		busy, next, err := w.step(now, buf)
		if err != nil {
			return fmt.Errorf("lab: forward: %w", err)
		}
		watched := w.devices
		if busy { // one wake-up for each step, not for each packet
			watched, next = nil, now+resolution
		}
		timeout := unix.NsecToTimespec(int64(max(0, next-time.Since(began))))
		if _, err := unix.Ppoll(watched, &timeout, nil); err != nil && !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("lab: wait for packets: %w", err)
		}
	}
	return nil
}

// step delivers due frames and reads newly sent ones. It reports whether there were any, and when the next is due.
func (w *WAN) step(now time.Duration, buf []byte) (busy bool, next time.Duration, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	next = now + maxIdle
	for _, paths := range w.paths {
		for to := range paths {
			p := &paths[to]
			for raw := p.receive(now); raw != nil; raw = p.receive(now) {
				busy = true
				if _, err := unix.Write(int(w.devices[to].Fd), raw); err != nil {
					return false, 0, err
				}
			}
			if len(p.inFlight) > 0 {
				next = min(next, p.inFlight[0].due)
			}
		}
	}
	for from, device := range w.devices {
		for range maxReadFrames {
			n, err := unix.Read(int(device.Fd), buf)
			if errors.Is(err, unix.EAGAIN) {
				break
			} else if err != nil {
				return false, 0, err
			}
			busy = true
			if f, ok := parseFrame(buf[:n]); ok {
				if to, known := w.byAddr[f.destination()]; known {
					w.paths[from][to].send(now, &f)
				}
			}
		}
	}
	return busy, next, nil
}

// Hosts returns the hosts in order.
func (w *WAN) Hosts() []Host { return w.hosts }

// SetCut starts or stops dropping every packet from and to a host.
func (w *WAN) SetCut(host int, cut bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for other := range w.hosts {
		w.paths[host][other].cut, w.paths[other][host].cut = cut, cut
	}
}

// Counters returns the traffic from one host to another since the start.
func (w *WAN) Counters(from, to int) PathCounters {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.paths[from][to].counters
}

// Close removes the hosts. It also returns the error that stopped forwarding, if any did.
func (w *WAN) Close() error {
	w.closing.Store(true)
	return errors.Join(<-w.done, w.removeHosts())
}

func (w *WAN) removeHosts() error {
	var errs []error
	for _, device := range w.devices {
		errs = append(errs, unix.Close(int(device.Fd)))
	}
	for _, h := range w.hosts {
		errs = append(errs, run("ip netns del "+h.Name))
	}
	return errors.Join(append(errs, run("umount /run/netns"))...)
}
