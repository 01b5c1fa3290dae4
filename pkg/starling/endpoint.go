package starling

import (
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
)

// MaxEndpoints bounds the endpoints of one app that a region tells: the first by name.
const MaxEndpoints = 100_000

// Serving is what a machine runs of an app now, whichever goal it works on, and where that listens.
type Serving struct {
	Deployment string         `json:"deployment"`       // whose release it is
	Ports      map[string]int `json:"ports"`            // by name; that of $PORT has none
	Ailing     bool           `json:"ailing,omitempty"` // it crashes, or fails its check
	// Processes are in place of Ports and Ailing where the release is several: those that are to be reached, each copy by itself.
	Processes []ServingProcess `json:"processes,omitempty"`
}

// ServingProcess is one of several processes of a release.
type ServingProcess struct {
	Name   string         `json:"name"`
	Ports  map[string]int `json:"ports"`
	Ailing bool           `json:"ailing,omitempty"`
	Copies []EndpointCopy `json:"copies,omitempty"` // if they share Ports behind the proxy
}

// EndpointCopy is one of several copies behind a proxy. Its ports reach it alone, so that it can be scraped.
type EndpointCopy struct {
	Copy   int            `json:"copy"`  // from 1 on
	Ports  map[string]int `json:"ports"` // by name; that of $PORT has none
	Ailing bool           `json:"ailing,omitempty"`
}

func (p *ServingProcess) equal(o *ServingProcess) bool {
	return p.Name == o.Name && p.Ailing == o.Ailing && maps.Equal(p.Ports, o.Ports) &&
		slices.EqualFunc(p.Copies, o.Copies, func(a, b EndpointCopy) bool {
			return a.Copy == b.Copy && a.Ailing == b.Ailing && maps.Equal(a.Ports, b.Ports)
		})
}

// Equal reports whether two machines, or one at two times, serve the same; nil: nothing.
func (s *Serving) Equal(o *Serving) bool {
	if s == nil || o == nil {
		return s == o
	}
	return s.Deployment == o.Deployment && s.Ailing == o.Ailing && maps.Equal(s.Ports, o.Ports) &&
		slices.EqualFunc(s.Processes, o.Processes, func(a, b ServingProcess) bool { return a.equal(&b) })
}

// Sum tells what one machine serves from what it served before. It is not 0 for nothing either.
func (s *Serving) Sum(machine string) uint64 {
	h := fnv.New64a()
	add := func(parts ...string) {
		for _, p := range parts {
			_, _ = h.Write([]byte(p + "\x00")) // never fails
		}
	}
	addPorts := func(ports map[string]int) {
		for _, name := range slices.Sorted(maps.Keys(ports)) {
			add(name, strconv.Itoa(ports[name]))
		}
	}
	add(machine)
	if s != nil {
		add(s.Deployment, strconv.FormatBool(s.Ailing))
		addPorts(s.Ports)
		for _, p := range s.Processes {
			add("process", p.Name, strconv.FormatBool(p.Ailing))
			addPorts(p.Ports)
			for _, c := range p.Copies {
				add("copy", strconv.Itoa(c.Copy), strconv.FormatBool(c.Ailing))
				addPorts(c.Ports)
			}
		}
	}
	return h.Sum64() | 1
}

// Plain bounds what a machine says of what it serves; nil if that is nothing that can be reached.
func (s *Serving) Plain() *Serving {
	if s == nil || len(s.Processes) > MaxCopies || len(s.Processes) == 0 && !plainPorts(s.Ports) {
		return nil
	}
	for _, p := range s.Processes {
		if !processNameRE.MatchString(p.Name) || !plainPorts(p.Ports) || len(p.Copies) > MaxCopies ||
			slices.ContainsFunc(p.Copies, func(c EndpointCopy) bool { return !plainPorts(c.Ports) }) {
			return nil
		}
	}
	out := *s
	if len(s.Processes) > 0 {
		out.Ports = nil
	}
	out.Deployment = Clip(s.Deployment, maxDeploymentID)
	return &out
}

const maxDeploymentID = 64

func plainPorts(ports map[string]int) bool {
	for name, port := range ports {
		if port < 1 || port > 65535 || name != "" && !portNameRE.MatchString(name) {
			return false
		}
	}
	return len(ports) > 0 && len(ports) <= MaxPorts+1
}

// mainPort returns that of $PORT, or the first by name if the app's file only names ports.
func mainPort(ports map[string]int) int {
	if port := ports[""]; port != 0 {
		return port
	}
	if names := slices.Sorted(maps.Keys(ports)); len(names) > 0 {
		return ports[names[0]]
	}
	return 0
}

// Endpoints lists where it can be reached, by process and port. What has to do with the machine is left out.
func (s *Serving) Endpoints() []Endpoint {
	all := s.Processes
	if len(all) == 0 {
		all = []ServingProcess{{Ports: s.Ports, Ailing: s.Ailing}}
	}
	out := make([]Endpoint, 0, len(all))
	for _, p := range all {
		out = append(out, Endpoint{Process: p.Name, Health: EndpointHealthy, Release: s.Deployment, Copies: p.Copies}.at(p.Ports, p.Ailing))
	}
	return out
}

func (e Endpoint) at(ports map[string]int, ailing bool) Endpoint {
	e.Port, e.Ports = mainPort(ports), maps.Clone(ports)
	delete(e.Ports, "")
	if ailing {
		e.Health = EndpointAiling
	}
	return e
}

// EachCopy returns an endpoint for each copy behind the proxy, with that copy alone in Copies. Without copies it returns e.
func (e Endpoint) EachCopy() []Endpoint {
	if len(e.Copies) == 0 {
		return []Endpoint{e}
	}
	all := make([]Endpoint, len(e.Copies))
	for i, c := range e.Copies {
		all[i] = e.at(c.Ports, c.Ailing && e.Health != EndpointSilent)
		all[i].Copies = e.Copies[i : i+1]
	}
	return all
}

// EndpointHealth is how an endpoint does.
type EndpointHealth string

// The states of health.
const (
	EndpointHealthy EndpointHealth = "healthy"
	EndpointAiling  EndpointHealth = "ailing" // its release crashes, or fails its check
	// EndpointSilent: the machine's agent is not heard. The app may go on without it.
	EndpointSilent EndpointHealth = "silent"
)

// EndpointList is who serves an app in some regions at a moment.
type EndpointList struct {
	Index  uint64     // another one once the list is another
	List   []Endpoint // by region, machine and process
	Silent []string   // regions that do not answer, and never have: theirs are missing
}

// Endpoint is where a machine serves an app.
type Endpoint struct {
	Machine string         `json:"machine"`
	Process string         `json:"process,omitempty"` // of several
	Address string         `json:"address"`           // an IP address
	Port    int            `json:"port"`
	Ports   map[string]int `json:"ports,omitempty"` // those with names
	Region  string         `json:"region"`
	Zone    string         `json:"zone,omitempty"`
	Health  EndpointHealth `json:"health"`
	Release string         `json:"release"`          // the deployment that brought it
	Copies  []EndpointCopy `json:"copies,omitempty"` // that share the ports behind the proxy
}
