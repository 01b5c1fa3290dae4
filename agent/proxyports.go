package agent

import (
	"fmt"
	"maps"
	"slices"

	"github.com/starlingdeploy/starling/agent/sockets"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// privatePorts implements native.PrivatePorts. A process's keeper remembers its ports, so they are not saved.
type privatePorts struct{ *portBook }

// Take returns a free port of the range.
func (b privatePorts) Take() (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	booked := []int{b.machine}
	for _, app := range b.apps {
		booked = append(booked, app.all()...)
	}
	n := b.to - b.from + 1
	for range n {
		b.cursor = (b.cursor + 1) % n
		port := b.from + b.cursor
		if used, err := sockets.Listeners(uint16(port)); err == nil && len(used) == 0 && !b.private[port] && !slices.Contains(booked, port) {
			b.private[port] = true
			return port, nil
		}
	}
	return 0, fmt.Errorf("no port from %d to %d is free for the release behind the proxy: widen machine.ports in the agent file", b.from, b.to)
}

// Reserve keeps a port from being given out.
func (b privatePorts) Reserve(port int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.private[port] = true
}

// Free undoes Take or Reserve.
func (b privatePorts) Free(port int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.private, port)
}

// Copies behind the proxy share their public ports. Each also gets ports that reach it alone, so that it can be scraped.

func copyPortName(p *starling.Part, port string) string { return "copy/" + p.Name() + "/" + port }

func copyPortNames(d *starling.DeploySpec) (names []string) {
	for _, p := range d.Parts() {
		if p.Deploy.Switch == starling.SwitchProxy && d.Processes[p.Process].Count > 1 {
			for _, port := range append(slices.Sorted(maps.Keys(p.Deploy.Ports)), "") {
				names = append(names, copyPortName(&p, port))
			}
		}
	}
	return names
}

// assignCopyPorts adds the ports of copies to given and out. An app runs without them if the range is so small that
// the private ports of two releases might then be missing.
func (b *portBook) assignCopyPorts(app string, d *starling.DeploySpec, taken map[int]string, given, out appPorts) {
	names := copyPortNames(d)
	if b.to-b.from+1-len(taken) < 4*len(names) {
		return
	}
	for _, name := range names {
		if port, err := b.choose(app, name, taken); err == nil {
			given[name], out[name], taken[port] = port, port, app
		}
	}
}

// ofCopy returns the ports that reach a part alone, by the names that its spec has for them.
func (p appPorts) ofCopy(part *starling.Part) map[string]int {
	own := map[string]int{}
	for name := range p.of(part) {
		if port := p[copyPortName(part, name)]; port != 0 {
			own[name] = port
		}
	}
	return own
}
