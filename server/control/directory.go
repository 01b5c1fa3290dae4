package control

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Directories holds what the other regions say of themselves in their mirror
// batches. It lives in the leader's memory, for one term.
type Directories struct {
	mu      sync.Mutex
	regions map[string]*neighbour
	version uint64 // grows when a directory, a placed list or a draft changes

	sourceLists map[starling.Digest]sourceList // see stableSources
	changed     changedArtifacts               // in their sources
}

// neighbour is another region as it last described itself.
type neighbour struct {
	directory rpc.Directory
	live      []starling.Node       // caches; shared by all sources
	placed    []starling.Digest     // sorted
	measured  bool                  // rtt is known
	drafts    map[string]heardDraft // by deployment
	leader    string
	seen      time.Time
	rtt       time.Duration
}

func NewDirectories() *Directories {
	return &Directories{regions: map[string]*neighbour{}, sourceLists: map[starling.Digest]sourceList{}}
}

// Learn takes a region's directory, placed list and drafts.
func (d *Directories) Learn(b rpc.MirrorBatch, at time.Time) {
	dir := b.Directory
	dir.Servers = dir.Servers[:min(len(dir.Servers), MaxServersPerRegion)]
	dir.Caches = dir.Caches[:min(len(dir.Caches), maxCachesPerRegion)]
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.regions[dir.Region]
	if n == nil {
		n = &neighbour{}
		d.regions[dir.Region] = n
	}
	n.seen = at
	n.directory.Workers, n.directory.Machines = max(0, dir.Workers), max(0, dir.Machines)
	if !sameNodes(n.directory.Servers, dir.Servers) || !sameNodes(n.directory.Caches, dir.Caches) {
		n.directory = dir
		n.live = slices.DeleteFunc(slices.Clone(dir.Caches), func(c starling.Node) bool { return !c.Alive })
		d.resetSources()
		d.version++
	}
	for _, artifact := range n.setPlaced(b.Placed) {
		delete(d.sourceLists, artifact)
		d.changed.add(artifact)
		d.version++
	}
	n.directory.Ailments = boundAilments(dir.Ailments, dir.Region)
	n.directory.Warnings = BoundWarnings(dir.Warnings, dir.Region)
	n.directory.IdleWorkers = dir.IdleWorkers
	n.directory.BlockingCaches = dir.BlockingCaches[:min(len(dir.BlockingCaches), starling.MaxListedBroken)]
	n.directory.OmittedAilments, n.directory.OmittedWarnings = dir.OmittedAilments, dir.OmittedWarnings
	n.directory.Broken, n.directory.BrokenSamples = max(0, dir.Broken), boundBrokenSamples(dir.BrokenSamples, dir.Region)
	n.directory.Links = boundLinks(dir.Links, dir.Region)
	if n.learnDrafts(b.Drafts, at) {
		d.version++
	}
}

// Forget drops what a region said of itself, because it is gone or has other servers.
func (d *Directories) Forget(region string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.regions, region)
	d.resetSources()
	d.version++
}

// Measured notes how far a region is and who leads it.
func (d *Directories) Measured(region, leader string, rtt time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.regions[region]
	if n == nil {
		n = &neighbour{directory: rpc.Directory{Region: region}}
		d.regions[region] = n
	}
	if !n.measured {
		d.resetSources()
	}
	n.leader, n.rtt, n.measured = leader, rtt, true
}

// stalled moves on what was heard before a stall of the leader that ends now.
func (d *Directories) stalled(now time.Time, took time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.regions {
		n.seen = moved(n.seen, now, took)
		for id, h := range n.drafts {
			h.at = moved(h.at, now, took)
			n.drafts[id] = h
		}
	}
}

func (d *Directories) At() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.version
}

// Servers returns the QUIC addresses of a region's servers, live ones first.
func (d *Directories) Servers(region string) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.regions[region]
	if n == nil {
		return nil
	}
	var live, dead []string
	for _, s := range n.directory.Servers {
		if s.Alive {
			live = append(live, s.Addr)
		} else {
			dead = append(dead, s.Addr)
		}
	}
	return append(live, dead...)
}

// sourcesLocked lists the other regions that can serve an artifact: its origin and those that hold all
// of it, then the remaining fetchers, each group nearest first. It omits regions without a live cache.
func (d *Directories) sourcesLocked(artifact starling.Digest, origin, self string, fetchers []string) []rpc.Source {
	out := []rpc.Source{}
	for name, n := range d.regions {
		holds := name == origin || n.holds(artifact)
		if name == self || !holds && !slices.Contains(fetchers, name) {
			continue
		}
		if len(n.live) > 0 {
			out = append(out, rpc.Source{Region: name, Caches: n.live, Origin: name == origin, Fetching: !holds})
		}
	}
	group := func(s rpc.Source) int {
		if s.Fetching {
			return 1
		}
		return 0
	}
	slices.SortFunc(out, func(a, b rpc.Source) int {
		return cmp.Or(cmp.Compare(group(a), group(b)), cmp.Compare(d.regions[a.Region].rtt, d.regions[b.Region].rtt), cmp.Compare(a.Region, b.Region))
	})
	return out
}

// Status describes a neighbour; the second result is false if it has never answered.
func (d *Directories) Status(region string, now time.Time) (starling.RegionStatus, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := starling.RegionStatus{Name: region, Machines: -1}
	n := d.regions[region]
	if n == nil {
		return s, false
	}
	for _, v := range n.directory.Servers {
		s.Servers = append(s.Servers, v.Addr)
		if v.Alive {
			s.ServersAlive++
		}
		if v.Addr == n.leader {
			s.Leader = v.Name
		}
	}
	for _, c := range n.directory.Caches {
		if c.Alive {
			s.Caches++
		}
	}
	s.Workers = n.directory.Workers
	s.Seen = !n.seen.IsZero() && now.Sub(n.seen) < RegionSeenWithin
	if s.Seen || n.directory.Machines > 0 {
		s.Machines = n.directory.Machines
	}
	if s.Seen {
		s.Links = n.directory.Links
		s.Broken, s.BrokenSamples = n.directory.Broken, n.directory.BrokenSamples
	}
	return s, true
}

func sameNodes(a, b []starling.Node) bool {
	return slices.EqualFunc(a, b, func(x, y starling.Node) bool {
		words := func(n *starling.Node) [6]string {
			return [...]string{n.Name, n.Addr, n.HTTP, n.Zone, n.Rack, n.Tags[rpc.TagCertificates]}
		}
		return words(&x) == words(&y) && x.Alive == y.Alive && slices.Equal(x.Roles, y.Roles)
	})
}

const (
	MaxServersPerRegion = 32
)

const (
	RegionSeenWithin = 10 * time.Second
)

// OfHome tells commands that only the home of an app may give.
func OfHome(t raftfsm.Type) bool {
	switch noun, _, _ := strings.Cut(string(t), "."); noun {
	case "app", "deployment", "job":
		return true
	}
	return false
}
