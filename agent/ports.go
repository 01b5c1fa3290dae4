package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/starlingdeploy/starling/agent/health"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/sockets"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// DefaultPorts is the range out of which apps get ports.
const DefaultPorts = "20000-29999"

const portsName = "ports.json" // in the data directory

// portBook records which ports are assigned to which app. An app keeps its ports across releases.
type portBook struct {
	path     string
	log      *slog.Logger
	from, to int
	machine  int // PORT in the machine's env; 0: not set

	mu       sync.Mutex
	apps     map[string]bookedPorts
	cursor   int             // offset in the range of the last private port
	private  map[int]bool    // see privatePorts
	listened map[string]bool // apps that held the machine's port while it had a listener

	usesMu sync.Mutex
	uses   map[string]portUse // by app; see machineport.go
}

// appPorts are an app's ports by name. $PORT has the name "".
type appPorts map[string]int

// bookedPorts are the ports reserved for one app.
type bookedPorts struct {
	// Given are the ports that the machine chose. They stay reserved when the app changes to fixed ports, because it may roll back.
	Given appPorts `json:"given,omitempty"`
	Asked []int    `json:"asked,omitempty"`
}

func (b bookedPorts) all() []int {
	return slices.AppendSeq(slices.Clone(b.Asked), maps.Values(b.Given))
}

// parsePorts reads a range as 20000-29999.
func parsePorts(text string) (from, to int, err error) {
	a, b, ok := strings.Cut(text, "-")
	from, errA := strconv.Atoi(a)
	to, errB := strconv.Atoi(b)
	if !ok || errA != nil || errB != nil || from < 1 || to > 65535 || from > to {
		return 0, 0, starling.Invalidf("machine.ports", "%.40q: want a range such as %s", text, DefaultPorts)
	}
	return from, to, nil
}

// open reads the assigned ports from disk. If the file does not exist yet, every running app is assigned the machine's
// port, because it is unknown which of them listens there.
func (b *portBook) open(dir, ports string, env map[string]string, running []string) (err error) {
	if b.from, b.to, err = parsePorts(ports); err != nil {
		return err
	}
	b.cursor = rand.IntN(b.to - b.from + 1)
	b.path, b.apps = filepath.Join(dir, portsName), map[string]bookedPorts{}
	b.private = map[int]bool{}
	b.uses, b.listened = map[string]portUse{}, map[string]bool{}
	b.machine, _ = strconv.Atoi(env["PORT"]) // a PORT that is not a number is not assigned
	saved, err := readWithCopy[bookedPorts](b.path, b.log)
	if errors.Is(err, fs.ErrNotExist) {
		if b.machine == 0 {
			return nil
		}
		for _, app := range running {
			b.apps[app] = bookedPorts{Given: appPorts{"": b.machine}}
		}
		return b.save(b.apps)
	}
	if err != nil {
		return fmt.Errorf("read the apps' ports from %s: %w", b.path, err)
	}
	b.apps = saved
	return nil
}

// nameOf returns the key of a part's port in appPorts. The main process uses the same keys as a single-process app.
func nameOf(p *starling.Part, port string) string {
	if p.Deploy.Switch == starling.SwitchProxy { // copies share the ports of the first
		p = &starling.Part{Process: p.Process, Copy: 1}
	}
	if p.Process == "" || p.Process == starling.MainProcess && p.Copy == 1 {
		return port
	}
	return p.Name() + "/" + port
}

// wantedPorts lists the ports of all parts of a release. 0 means that the machine chooses.
func wantedPorts(d *starling.DeploySpec) appPorts {
	out := appPorts{}
	for _, p := range d.Parts() {
		out[nameOf(&p, "")] = p.Deploy.Port
		for name, port := range p.Deploy.Ports {
			out[nameOf(&p, name)] = port
		}
	}
	return out
}

// of returns the ports of one part, by the names that its spec has for them.
func (p appPorts) of(part *starling.Part) appPorts {
	if p == nil {
		return nil
	}
	out := appPorts{"": p[nameOf(part, "")]}
	for name := range part.Deploy.Ports {
		out[name] = p[nameOf(part, name)]
	}
	return out
}

// assign reserves and returns the ports that a spec requests. It fails if another app has one of them.
func (b *portBook) assign(app string, d *starling.DeploySpec) (appPorts, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.reclaim(app, d); err != nil {
		return nil, err
	}
	taken := map[int]string{}
	for _, other := range slices.Sorted(maps.Keys(b.apps)) {
		if other != app {
			for _, port := range b.apps[other].all() {
				taken[port] = other
			}
		}
	}
	wanted := wantedPorts(d)
	names := slices.Sorted(maps.Keys(wanted))
	slices.SortStableFunc(names, func(a, b string) int { return min(wanted[b], 1) - min(wanted[a], 1) }) // fixed ports first
	had := b.apps[app]
	booked, out := bookedPorts{Given: appPorts{}}, appPorts{}
	maps.Copy(booked.Given, had.Given)
	for _, name := range names {
		port := wanted[name]
		if port != 0 {
			if other := taken[port]; other != "" {
				return nil, fmt.Errorf("port %d is assigned to app %s on this machine: give one of the two apps another port, or omit the port to get one from the machine's range", port, other)
			}
			if b.private[port] {
				return nil, fmt.Errorf("port %d is the private port of a process behind a proxy: choose a port outside the machine's range, %d-%d", port, b.from, b.to)
			}
			booked.Asked = append(booked.Asked, port)
		} else {
			var err error
			if port, err = b.choose(app, name, taken); err != nil {
				return nil, err
			}
			booked.Given[name] = port
		}
		out[name], taken[port] = port, app
	}
	b.assignCopyPorts(app, d, taken, booked.Given, out)
	if maps.Equal(booked.Given, had.Given) && slices.Equal(booked.Asked, had.Asked) {
		return out, nil
	}
	all := maps.Clone(b.apps)
	all[app] = booked
	return out, b.save(all)
}

// choose picks a port for an app without a fixed one: its previous port, the machine's if that is free, or one from the range.
func (b *portBook) choose(app, name string, taken map[int]string) (int, error) {
	had, ok := b.apps[app].Given[name]
	if ok && taken[had] == "" && (had == b.machine || had >= b.from && had <= b.to) {
		return had, nil
	}
	if ok && had == b.machine && name == "" && taken[had] != app { // several apps may share it; see open
		return had, nil
	}
	if name == "" && b.machine != 0 && taken[b.machine] == "" && !b.reservedForOther(app) {
		return b.machine, nil
	}
	return b.fromRange(app, name, taken)
}

// fromRange returns a free port of the machine's range.
func (b *portBook) fromRange(app, name string, taken map[int]string) (int, error) {
	h := fnv.New32a()
	fmt.Fprintf(h, "%s/%s", app, name) // so that an app usually gets the same port on all machines
	n := b.to - b.from + 1
	for i := range n {
		port := b.from + (int(h.Sum32()%uint32(n))+i)%n
		if taken[port] != "" || b.private[port] {
			continue
		}
		if used, err := sockets.Listeners(uint16(port)); err == nil && len(used) == 0 {
			return port, nil
		}
	}
	return 0, fmt.Errorf("no port from %d to %d is free on this machine: machine.ports in its agent file sets the range available to apps", b.from, b.to)
}

// of returns the ports already assigned for a spec, or nil if the app has none.
func (b *portBook) of(app string, d *starling.DeploySpec) appPorts {
	b.mu.Lock()
	defer b.mu.Unlock()
	booked, ok := b.apps[app]
	if !ok {
		return nil
	}
	out := wantedPorts(d)
	for name, port := range out {
		if port == 0 {
			out[name] = booked.Given[name]
		}
	}
	for _, name := range copyPortNames(d) {
		if port := booked.Given[name]; port != 0 {
			out[name] = port
		}
	}
	return out
}

// release gives an app's ports back.
func (b *portBook) release(app string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, ok := b.apps[app]; !ok {
		return nil
	}
	all := maps.Clone(b.apps)
	delete(all, app)
	err := b.save(all)
	if isDiskFull(err) { // the app must stay stopped
		b.log.Warn("cannot save released ports; they are saved with the next change", "app", app, "error", err)
		b.apps = all
		return nil
	}
	return err
}

func (b *portBook) save(all map[string]bookedPorts) error {
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	if err := writeWithCopy(b.path, text); err != nil {
		return fmt.Errorf("save the apps' ports: %w", err)
	}
	b.apps = all
	return nil
}

// variables sets PORT and PORT_NAME in env.
func (p appPorts) variables(env map[string]string) {
	for name, port := range p {
		env[portVariable(name)] = strconv.Itoa(port)
	}
}

func portVariable(name string) string {
	if name == "" {
		return "PORT"
	}
	return "PORT_" + strings.ToUpper(name)
}

// checkPorts fails if a process outside the app listens on one of the spec's fixed ports.
func (o *appOps) checkPorts(d *starling.DeploySpec) error {
	if !d.Supervised() {
		return nil
	}
	for _, port := range d.FixedPorts() {
		all, err := sockets.Listeners(uint16(port))
		if err != nil || len(all) == 0 || o.native.HasProxy(uint16(port)) {
			continue // free, the app's own, or unknown, in which case bind reports a conflict
		}
		own, err := (&proc.Tree{App: string(o.dir)}).Look()
		if err != nil {
			return err
		}
		for _, l := range all {
			if path, _ := sockets.Find(append(own, os.Getpid()), l.Inode); path == "" { // this process only has standby sockets
				path, _ = sockets.Find(sockets.AllProcesses(), l.Inode)
				return fmt.Errorf("port %d is in use by %s", port, health.HolderAt(path))
			}
		}
	}
	return nil
}
