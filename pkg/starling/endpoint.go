package starling

import (
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"time"
)

// MaxEndpoints bounds the endpoints that a region reports for one app. The first by name are kept.
const MaxEndpoints = 100_000

// Serving describes the release of an app that a machine currently runs, and its ports. It may differ from the machine's goal.
type Serving struct {
	Deployment string         `json:"deployment"`       // the deployment of the running release
	Ports      map[string]int `json:"ports"`            // by name; $PORT has the name ""
	Ailing     bool           `json:"ailing,omitempty"` // it crashes, or fails its check
	Doubt      EndpointDoubt  `json:"doubt,omitempty"`
	// Processes replaces Ports, Ailing and Doubt for a release with several processes. It lists those that serve clients. Each
	// copy with public ports of its own has its own entry.
	Processes []ServingProcess `json:"processes,omitempty"`
}

// ServingProcess is one of several processes of a release.
type ServingProcess struct {
	Name   string         `json:"name"`
	Ports  map[string]int `json:"ports"`
	Ailing bool           `json:"ailing,omitempty"`
	Doubt  EndpointDoubt  `json:"doubt,omitempty"`
	Copies []EndpointCopy `json:"copies,omitempty"` // if they share Ports behind the proxy
}

// EndpointCopy is one of several copies behind a proxy. Its ports reach it alone, so that it can be scraped.
type EndpointCopy struct {
	Copy   int            `json:"copy"`  // from 1 on
	Ports  map[string]int `json:"ports"` // by name; $PORT has the name ""
	Ailing bool           `json:"ailing,omitempty"`
}

func (p *ServingProcess) equal(o *ServingProcess) bool {
	return p.Name == o.Name && p.Ailing == o.Ailing && p.Doubt == o.Doubt && maps.Equal(p.Ports, o.Ports) &&
		slices.EqualFunc(p.Copies, o.Copies, func(a, b EndpointCopy) bool {
			return a.Copy == b.Copy && a.Ailing == b.Ailing && maps.Equal(a.Ports, b.Ports)
		})
}

// Equal compares s and o by value. Nil means that nothing is served.
func (s *Serving) Equal(o *Serving) bool {
	if s == nil || o == nil {
		return s == o
	}
	return s.Deployment == o.Deployment && s.Ailing == o.Ailing && s.Doubt == o.Doubt && maps.Equal(s.Ports, o.Ports) &&
		slices.EqualFunc(s.Processes, o.Processes, func(a, b ServingProcess) bool { return a.equal(&b) })
}

// Sum returns a hash of s and the machine's name, for detecting changes. It is never 0, even if s is nil.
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
		add(s.Deployment, strconv.FormatBool(s.Ailing)+string(s.Doubt))
		addPorts(s.Ports)
		for _, p := range s.Processes {
			add("process", p.Name, strconv.FormatBool(p.Ailing)+string(p.Doubt))
			addPorts(p.Ports)
			for _, c := range p.Copies {
				add("copy", strconv.Itoa(c.Copy), strconv.FormatBool(c.Ailing))
				addPorts(c.Ports)
			}
		}
	}
	return h.Sum64() | 1
}

// Plain returns a bounded copy of a machine's report, or nil if it is invalid or has no ports.
func (s *Serving) Plain() *Serving {
	if s == nil || len(s.Processes) > MaxCopies || len(s.Processes) == 0 && !validPorts(s.Ports) {
		return nil
	}
	for _, p := range s.Processes {
		if !processNameRE().MatchString(p.Name) || !validPorts(p.Ports) || len(p.Copies) > MaxCopies ||
			slices.ContainsFunc(p.Copies, func(c EndpointCopy) bool { return !validPorts(c.Ports) }) {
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

func validPorts(ports map[string]int) bool {
	for name, port := range ports {
		if port < 1 || port > 65535 || name != "" && !portNameRE().MatchString(name) {
			return false
		}
	}
	return len(ports) > 0 && len(ports) <= MaxPorts+1
}

// mainPort returns $PORT, or the first port by name if the app has only named ports.
func mainPort(ports map[string]int) int {
	if port := ports[""]; port != 0 {
		return port
	}
	if names := slices.Sorted(maps.Keys(ports)); len(names) > 0 {
		return ports[names[0]]
	}
	return 0
}

// Endpoints returns an endpoint for each process. The fields that describe the machine are left empty.
func (s *Serving) Endpoints() []Endpoint {
	all := s.Processes
	if len(all) == 0 {
		all = []ServingProcess{{Ports: s.Ports, Ailing: s.Ailing, Doubt: s.Doubt}}
	}
	out := make([]Endpoint, 0, len(all))
	for _, p := range all {
		doubt := EndpointDoubt(Clip(string(p.Doubt), maxDeploymentID))
		out = append(out, Endpoint{Process: p.Name, Health: EndpointHealthy, Doubt: doubt, Release: s.Deployment, Copies: p.Copies}.at(p.Ports, p.Ailing))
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
		all[i].ListenAddress = "" // it applies to the proxy
	}
	return all
}

// EndpointHealth is the health of an endpoint.
type EndpointHealth string

// Values of EndpointHealth.
const (
	EndpointHealthy EndpointHealth = "healthy"
	EndpointAiling  EndpointHealth = "ailing" // its release crashes, or fails its check
	// EndpointSilent means that the machine's agent does not respond. The app may still be running.
	EndpointSilent EndpointHealth = "silent"
)

// EndpointDoubt says why an endpoint gets visitors only while its process has no better one.
type EndpointDoubt string

// Values of EndpointDoubt.
const (
	DoubtSlow      EndpointDoubt = "slow"      // its requests or checks time out, so it is overloaded or hung
	DoubtRejected  EndpointDoubt = "rejected"  // its release has failed or was rolled back, and the machine has not switched back
	DoubtSwitching EndpointDoubt = "switching" // it stops one release to start another
	DoubtCrashed   EndpointDoubt = "crashed"   // it has just become ailing, and may be restarting
)

// EndpointList is a snapshot of an app's endpoints in one or more regions.
type EndpointList struct {
	Index  uint64     // changes when the list changes
	List   []Endpoint // by region, machine and process
	Silent []string   // regions that have never answered, whose endpoints are missing
	Lost   []string   // regions that were taken over, whose endpoints are missing too
}

// Endpoint is where a machine serves an app.
type Endpoint struct {
	Machine string         `json:"machine"`
	Process string         `json:"process,omitempty"` // set if the release has several processes
	Address string         `json:"address"`           // an IP address
	Port    int            `json:"port"`
	Ports   map[string]int `json:"ports,omitempty"` // the named ports
	Region  string         `json:"region"`
	Zone    string         `json:"zone,omitempty"`
	Health  EndpointHealth `json:"health"`
	Release string         `json:"release"`          // the deployment of the running release
	Copies  []EndpointCopy `json:"copies,omitempty"` // that share the ports behind the proxy
	// GetsVisitors says whether load balancers should use it.
	GetsVisitors bool          `json:"gets_visitors"`
	Doubt        EndpointDoubt `json:"doubt,omitempty"`
	// ListenAddress is set if the ports accept connections only at this IP address. Address is always the machine's.
	ListenAddress string `json:"listen_address,omitempty"`
	// StaleSince is set while the machine or its region is silent. The entry has not been confirmed since then, or longer.
	StaleSince time.Time `json:"stale_since,omitzero"`
}
