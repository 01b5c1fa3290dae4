// Package devcluster runs a whole Starling on one computer: regions of servers, caches,
// workers and machines, each a real `starling agent` process with its own data
// directory, configuration and log. The demo, the benchmarks and the end-to-end
// tests stand on it.
package devcluster

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

// World is a set of processes. Its methods are for one goroutine.
type World struct {
	Dir   string
	Procs []*Proc
	// Told is told how many of all processes of its region a server sees, while Ready waits; nil: nobody is.
	Told func(server string, seen, all int)

	bin   string
	size  Size
	keys  map[string]string // gossip keys, by region
	ca    *pki.CA
	spawn chan func()    // run by one locked thread, so that Pdeathsig is ours for life
	alive sync.WaitGroup // one for each running process
	alone int            // holds aliveLock
	ports ports          // none where processes have hosts of their own
}

// Proc is one process of a world. Its ports stay the same over restarts.
type Proc struct {
	Name, Region string
	Role         starling.Role
	HTTP         string // address of the API; servers only
	AppPort      int    // PORT in the environment of a machine's releases
	Config, Log  string // files
	Bin          string // program of the next start; empty: the world's
	ExtraConfig  string // blocks that Configure appends to the configuration

	Tags  map[string]string // that Configure gives a machine, besides its role
	Slots int               // that Configure gives a worker; 0: one

	gossip, quic string
	host         Host

	mu     sync.Mutex
	cmd    *exec.Cmd
	exited chan struct{}
}

// Size says how large a world is: Servers, Caches and Workers in each region,
// Machines dealt to the regions in turn.
type Size struct {
	Regions, Servers, Caches, Workers, Machines int

	Together bool // every server is a cache as well
	TCP      bool // chunks travel over TCP instead of QUIC
	Cores    int  // that each machine's agent is given; 0: the default
	CapMbit  int  // upload and download limit of each cache and machine; 0: none

	InsecureRegistry string // that workers may reach over plain HTTP; empty: none

	TakeoverAfter string // of each server; empty: off
	HistoryKeep   int    // server.history.keep; 0: the default
	CellMax       int    // machines of a cell before it is split; 0: the default
	CellQuiet     string // that a cell must have been as it is before it is split or merged; empty: the default
	// AppPorts gives each machine a part of this computer's ports for apps. Old binaries do not know that field of the agent file.
	AppPorts bool
	// UsualAddr gives the first server's API the address that the command line looks at by itself, if it is free.
	UsualAddr bool
	// Enrol lets machines enrol at the servers with join tokens.
	Enrol bool
}

// Client returns a client of a server's API, which turns to the others if that one fails.
func (p *Proc) Client(others ...*Proc) (*client.Client, error) {
	cfg := client.Config{Addr: "http://" + p.HTTP}
	for _, o := range others {
		cfg.Addr += ",http://" + o.HTTP
	}
	if p.host.Dial != nil {
		cfg.HTTP = &http.Client{Transport: &http.Transport{DialContext: p.host.Dial}}
	}
	return client.New(cfg)
}

// DataDir returns the agent's data directory.
func (p *Proc) DataDir() string { return filepath.Join(filepath.Dir(p.Config), "data") }

// AppDir returns an app's directory on a machine, or that of all apps for an empty name.
func (p *Proc) AppDir(app string) string { return filepath.Join(p.DataDir(), "machine", "apps", app) }

// Roles returns the role of each process, in the order of World.Procs.
func (s Size) Roles() []starling.Role {
	times := func(n int, r starling.Role) []starling.Role { return slices.Repeat([]starling.Role{r}, max(n, 0)) }
	region := slices.Concat(times(s.Servers, starling.RoleServer), times(s.Caches, starling.RoleCache), times(s.Workers, starling.RoleWorker))
	return append(slices.Repeat(region, max(s.Regions, 0)), times(s.Machines, starling.RoleMachine)...)
}

// Host is where a process runs, with all its ports free: entered by putting Prefix
// before the command line. Others reach it at IP; its API, on its own loopback, by Dial.
type Host struct {
	IP     string
	Prefix []string
	Dial   func(ctx context.Context, network, addr string) (net.Conn, error)
	// OwnPIDs makes the agent the first process of a PID namespace, so its apps end with it. Agents scan /proc,
	// which is costly if it lists the processes of a large world.
	OwnPIDs bool
}

// Check refuses sizes that one computer is not for.
func (s Size) Check() error {
	switch {
	case s.Regions < 1 || s.Regions > 10:
		return starling.Invalidf("regions", "%d is not between 1 and 10", s.Regions)
	case s.Servers != 1 && s.Servers != 3 && s.Servers != 5:
		return starling.Invalidf("servers", "%d: use 1, 3 or 5", s.Servers)
	case s.Caches < 0 || s.Caches > 10 || s.Workers < 0 || s.Workers > 10:
		return starling.Invalidf("caches", "caches and workers must be within 0 and 10")
	case s.Machines < 0 || s.Machines > 200:
		return starling.Invalidf("machines", "%d is not between 0 and 200", s.Machines)
	}
	return nil
}

// New plans a world of bin's processes in the empty folder dir and writes
// certificates and configurations; Start runs it. With hosts, each process has the one
// of its place in the order of Procs: servers, caches and workers of each region, then
// the machines. Without, all share the loopback.
func New(bin, dir string, size Size, hosts ...Host) (*World, error) {
	if err := size.Check(); err != nil {
		return nil, err
	}
	if len(hosts) > 0 && len(hosts) != len(size.Roles()) {
		return nil, fmt.Errorf("%d hosts for %d processes", len(hosts), len(size.Roles()))
	}
	w := &World{Dir: dir, bin: bin, size: size, keys: map[string]string{}, spawn: make(chan func())}
	for r := range size.Regions {
		region := fmt.Sprintf("r%d", r+1)
		for _, part := range []struct {
			role  starling.Role
			count int
		}{{starling.RoleServer, size.Servers}, {starling.RoleCache, size.Caches}, {starling.RoleWorker, size.Workers}} {
			for i := range part.count {
				w.add(region, fmt.Sprintf("%s-%s-%d", region, part.role, i+1), part.role)
			}
		}
	}
	for i := range size.Machines {
		region := fmt.Sprintf("r%d", i%size.Regions+1)
		w.add(region, fmt.Sprintf("%s-machine-%d", region, i/size.Regions+1), starling.RoleMachine)
	}
	if len(hosts) > 0 {
		w.settle(hosts)
	} else if err := w.assignPorts(w.Procs); err != nil {
		w.ports.release()
		return nil, err
	} else if size.UsualAddr && w.ports.takeThis(usualPort) {
		w.Procs[0].HTTP = loopback(usualPort)
	}
	err := w.writeFiles()
	if err == nil {
		w.alone, err = lock(dir, aliveLock, unix.LOCK_EX)
	}
	if err != nil {
		w.ports.release()
		return nil, err
	}
	go w.spawner()
	return w, nil
}

func (w *World) add(region, name string, role starling.Role) {
	dir := filepath.Join(w.Dir, name)
	w.Procs = append(w.Procs, &Proc{Name: name, Region: region, Role: role,
		Config: filepath.Join(dir, "agent.hcl"), Log: filepath.Join(dir, "agent.log")})
}

// WithRole returns the processes that play r.
func (w *World) WithRole(r starling.Role) []*Proc {
	return slices.DeleteFunc(slices.Clone(w.Procs), func(p *Proc) bool { return p.Role != r })
}

// Named returns the process with a name, or nil.
func (w *World) Named(name string) *Proc {
	for _, p := range w.Procs {
		if p.Name == name {
			return p
		}
	}
	return nil
}

// usualPort is that of an API.
const usualPort = 7470

// settle puts each process on its host. The first on a host has the usual ports, each further one 10 higher.
func (w *World) settle(hosts []Host) {
	offsets := map[string]int{}
	for i, p := range w.Procs {
		offset := offsets[hosts[i].IP]
		offsets[hosts[i].IP] += 10
		p.host, p.AppPort = hosts[i], 8080+offset
		p.HTTP = loopback(usualPort + offset)
		p.quic = net.JoinHostPort(p.host.IP, strconv.Itoa(usualPort+offset+1))
		p.gossip = net.JoinHostPort(p.host.IP, strconv.Itoa(usualPort+offset+2))
	}
}

// assignPorts gives processes loopback ports of their own, for the world's life.
func (w *World) assignPorts(procs []*Proc) error {
	for _, p := range procs {
		var app int
		var err error
		for _, to := range []*string{&p.HTTP, &p.gossip, &p.quic} {
			var port int
			if port, err = w.ports.take(); err != nil {
				return err
			}
			*to = loopback(port)
		}
		if app, err = w.ports.take(); err != nil {
			return err
		}
		p.AppPort, p.host.IP = app, "127.0.0.1"
	}
	return nil
}

// Forget takes a process that has ended out of the world: a computer that is gone.
func (w *World) Forget(p *Proc) {
	w.Procs = slices.DeleteFunc(w.Procs, func(q *Proc) bool { return q == p })
}

// AddServer plans one more server of a region on the loopback, with an empty data
// directory. Configure tells the others of it, StartOne runs it.
func (w *World) AddServer(region, name string) (*Proc, error) {
	w.add(region, name, starling.RoleServer)
	p := w.Procs[len(w.Procs)-1]
	if err := w.assignPorts([]*Proc{p}); err != nil {
		return nil, err
	}
	if err := w.certify(p); err != nil {
		return nil, err
	}
	return p, w.Configure()
}
