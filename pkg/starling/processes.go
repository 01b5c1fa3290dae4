package starling

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

// Process is one of several programs that a release runs side by side. Unset fields are inherited from the DeploySpec.
type Process struct {
	Run   []string          `json:"run"`
	Count int               `json:"count,omitempty"` // copies of it on each machine; 0: one
	Env   map[string]string `json:"env,omitempty"`   // overrides the app's variables
	// Targets selects its machines among the app's. Empty: all of them.
	Targets string `json:"targets,omitempty"`
	// Port and Ports are as in DeploySpec. The second copy has the numbers after those of the first, and so on.
	Port  int            `json:"port,omitempty"`
	Ports map[string]int `json:"ports,omitempty"`
	Hosts []string       `json:"hosts,omitempty"` // as in DeploySpec

	Health      *Health  `json:"health,omitempty"`
	Drain       Duration `json:"drain,omitempty"`
	Alone       bool     `json:"alone,omitempty"`
	ListenFDs   bool     `json:"listen_fds,omitempty"`
	Restart     *Restart `json:"restart,omitempty"`
	StopSignal  string   `json:"stop_signal,omitempty"`
	StopTimeout Duration `json:"stop_timeout,omitempty"`
	Limits      *Limits  `json:"limits,omitempty"` // of each copy

	Switch        SwitchMethod `json:"switch,omitempty"`
	ListenAddress string       `json:"listen_address,omitempty"`
	Proxy         *Proxy       `json:"proxy,omitempty"`
	StopScope     string       `json:"stop_scope,omitempty"`
}

// Bounds of processes.
const (
	MaxProcesses = 16
	MaxCopies    = 32 // of all processes together, on one machine
)

// MainProcess names the process that keeps the app's ports when a single-process app is split into several.
const MainProcess = "web"

var processNameRE = lazyregexp.New(`^[a-z][a-z0-9-]{0,31}$`)

// Part is a separately supervised unit of a release: the whole release, one process, or one copy of a process.
type Part struct {
	Process string // empty: the release is one process
	Copy    int    // from 1 on
	Deploy  DeploySpec
}

// Name identifies the part within its release, such as web or web.2. It is empty for a single-process release.
func (p *Part) Name() string {
	if p.Copy > 1 {
		return p.Process + "." + strconv.Itoa(p.Copy)
	}
	return p.Process
}

// Serves reports whether the part is meant to accept connections.
func (p *Part) Serves() bool {
	return servesPorts(p.Process, &p.Deploy) || p.Deploy.Switch == SwitchProxy || p.Deploy.Switch == SwitchSockets
}

func servesPorts(process string, d *DeploySpec) bool {
	return process == "" || process == MainProcess || d.Port != 0 || len(d.Ports) > 0 || d.Health != nil && len(d.Health.Exec) == 0
}

// Supervised reports whether the release has programs that machines start and keep running.
func (d *DeploySpec) Supervised() bool {
	return len(d.Run) > 0 || len(d.Processes) > 0 || d.Container != nil
}

// Parts lists the parts that a machine runs, sorted by process name. Each has a complete single-process spec.
func (d *DeploySpec) Parts() []Part {
	if len(d.Processes) == 0 {
		return []Part{{Copy: 1, Deploy: *d}}
	}
	var out []Part
	for _, name := range slices.Sorted(maps.Keys(d.Processes)) {
		p := d.Processes[name]
		for i := range max(1, p.Count) {
			out = append(out, Part{Process: name, Copy: i + 1, Deploy: p.within(d, name, i)})
		}
	}
	return out
}

// MainPart returns the index of the part in whose environment hooks run: the first copy of MainProcess, or else the first part.
func MainPart(parts []Part) int {
	return max(0, slices.IndexFunc(parts, func(p Part) bool { return p.Process == MainProcess }))
}

// within returns the single-process spec for one copy of p, with unset fields inherited from d.
func (p *Process) within(d *DeploySpec, name string, copied int) DeploySpec {
	out := *d
	out.Processes, out.Run, out.Health, out.Port, out.Ports = nil, p.Run, p.Health, p.Port, p.Ports
	out.Alone, out.ListenFDs = d.Alone || p.Alone, d.ListenFDs || p.ListenFDs
	if len(p.Env) > 0 {
		out.Env = map[string]string{}
		maps.Copy(out.Env, d.Env)
		maps.Copy(out.Env, p.Env)
	}
	if p.Drain != 0 {
		out.Drain = p.Drain
	}
	if p.Restart != nil {
		out.Restart = p.Restart
	}
	if p.StopSignal != "" {
		out.StopSignal = p.StopSignal
	}
	if p.StopTimeout != 0 {
		out.StopTimeout = p.StopTimeout
	}
	if p.Limits != nil {
		out.Limits = p.Limits
	}
	p.inheritSwitch(name, &out)
	if copied == 0 || out.Switch == SwitchProxy { // copies share the proxy's ports
		return out
	}
	if p.Port != 0 {
		out.Port += copied
	}
	out.Ports = maps.Clone(p.Ports)
	for name, port := range p.Ports {
		if port != 0 {
			out.Ports[name] = port + copied
		}
	}
	return out
}

// mapProcesses replaces d.Processes with a new map that holds the result of f for each process.
func (d *DeploySpec) mapProcesses(f func(Process) Process) {
	if len(d.Processes) == 0 {
		return
	}
	all := make(map[string]Process, len(d.Processes))
	for name, p := range d.Processes {
		all[name] = f(p)
	}
	d.Processes = all
}

// validateProcesses checks the processes of an otherwise valid spec.
func (d *DeploySpec) validateProcesses() error {
	if len(d.Processes) == 0 {
		return nil
	}
	switch {
	case len(d.Run) > 0:
		return WithHint("deploy.run", "move it into its own process block", "cannot be combined with process blocks")
	case d.SystemdUnit != "":
		return WithHint("deploy.systemd_unit", "remove either the unit or the process blocks", "cannot be combined with process blocks: a unit runs the whole release")
	case d.Health != nil || d.Port != 0 || len(d.Ports) > 0:
		return WithHint("deploy.process", "move them into the block of the process they apply to", "health, port and ports are set outside the process blocks")
	case len(d.Processes) > MaxProcesses:
		return Invalidf("deploy.process", "%d processes exceed the limit of %d", len(d.Processes), MaxProcesses)
	}
	copies := 0
	for _, name := range slices.Sorted(maps.Keys(d.Processes)) {
		p := d.Processes[name]
		field := "deploy.process." + name
		copies += max(1, p.Count)
		switch {
		case !processNameRE().MatchString(name):
			return Invalidf("deploy.process", "%.40q: a process name must be at most 32 lower-case letters, digits and dashes, starting with a letter", name)
		case len(p.Run) == 0 && d.Container == nil:
			return Invalidf(field+".run", "is missing: specify the command that starts the process")
		case p.Count < 0 || p.Count > MaxCopies || copies > MaxCopies:
			return Invalidf(field+".count", "%d: a machine runs 1 to %d processes of an app, copies included", p.Count, MaxCopies)
		}
	}
	taken := map[int]string{}
	for _, p := range d.Parts() {
		if err := p.Deploy.validatePart(); err != nil {
			return inProcess(p.Process, err)
		}
		if err := p.Deploy.checkTrial(); err != nil {
			return err
		}
		if p.Copy > 1 && p.Deploy.Switch == SwitchProxy {
			continue
		}
		for _, port := range p.Deploy.FixedPorts() {
			if other := taken[port]; other != "" {
				return Invalidf("deploy.process."+p.Process+".port", "%s would listen on port %d, which is already used by %s; copies use consecutive ports after the first", p.Name(), port, other)
			}
			taken[port] = p.Name()
		}
	}
	return nil
}

// validatePart checks the settings that a process can override.
func (d *DeploySpec) validatePart() error {
	for _, check := range []func() error{d.Health.validate, d.validateRunning, d.validateSurroundings, d.validateLimits, d.validateSwitch} {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

// inProcess rewrites the field path of a FieldError to point into the named process block.
func inProcess(name string, err error) error {
	f, ok := errors.AsType[*FieldError](err)
	if !ok {
		return err
	}
	in := *f
	in.Field = "deploy.process." + name + "." + strings.TrimPrefix(f.Field, "deploy.")
	return &in
}

// CheckAddresses calls Health.CheckAddress on every health check of the spec.
func (d *DeploySpec) CheckAddresses() error {
	if err := d.Health.CheckAddress(); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(d.Processes)) {
		if err := d.Processes[name].Health.CheckAddress(); err != nil {
			return inProcess(name, err)
		}
	}
	return nil
}
