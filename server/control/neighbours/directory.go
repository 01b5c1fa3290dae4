package neighbours

import (
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/bounds"
	"github.com/starlingdeploy/starling/server/control/internal/artifactset"
	"github.com/starlingdeploy/starling/server/control/internal/stalls"
)

// Directories holds what the other regions say of themselves in their mirror
// batches. It lives in the leader's memory, for one term.
type Directories struct {
	mu      sync.Mutex
	regions map[string]*neighbour
	version uint64 // grows when a directory, a placed list or a draft changes

	sourceLists map[starling.Digest]sourceList // see StableSources
	changed     artifactset.Changes            // in their sources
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

// NewDirectories returns directories that know no region.
func NewDirectories() *Directories {
	return &Directories{regions: map[string]*neighbour{}, sourceLists: map[starling.Digest]sourceList{}}
}

// Learn takes a region's directory, placed list and drafts.
func (d *Directories) Learn(b rpc.MirrorBatch, at time.Time) {
	dir := b.Directory
	dir.Servers = dir.Servers[:min(len(dir.Servers), bounds.MaxServersPerRegion)]
	dir.Caches = dir.Caches[:min(len(dir.Caches), bounds.MaxCachesPerRegion)]
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.regions[dir.Region]
	if n == nil {
		n = &neighbour{}
		d.regions[dir.Region] = n
	}
	n.seen = at
	n.directory.Workers, n.directory.Machines = max(0, dir.Workers), max(0, dir.Machines)
	if !SameNodes(n.directory.Servers, dir.Servers) || !SameNodes(n.directory.Caches, dir.Caches) {
		n.directory = dir
		n.live = slices.DeleteFunc(slices.Clone(dir.Caches), func(c starling.Node) bool { return !c.Alive })
		d.resetSources()
		d.version++
	}
	for _, artifact := range n.setPlaced(b.Placed) {
		delete(d.sourceLists, artifact)
		d.changed.Add(artifact)
		d.version++
	}
	n.directory.Ailments = bounds.Ailments(dir.Ailments, dir.Region)
	n.directory.Warnings = bounds.Warnings(dir.Warnings, dir.Region)
	n.directory.IdleWorkers = dir.IdleWorkers
	n.directory.BlockingCaches = dir.BlockingCaches[:min(len(dir.BlockingCaches), starling.MaxListedBroken)]
	n.directory.OmittedAilments, n.directory.OmittedWarnings = dir.OmittedAilments, dir.OmittedWarnings
	n.directory.Broken, n.directory.BrokenSamples = max(0, dir.Broken), bounds.BrokenSamples(dir.BrokenSamples, dir.Region)
	n.directory.Links = bounds.Links(dir.Links, dir.Region)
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

// Stalled moves on what was heard before a stall of the leader that ends now.
func (d *Directories) Stalled(now time.Time, took time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.regions {
		n.seen = stalls.Shift(n.seen, now, took)
		for id, h := range n.drafts {
			h.at = stalls.Shift(h.at, now, took)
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
	s.Seen = !n.seen.IsZero() && now.Sub(n.seen) < bounds.RegionSeenWithin
	if s.Seen || n.directory.Machines > 0 {
		s.Machines = n.directory.Machines
	}
	if s.Seen {
		s.Links = n.directory.Links
		s.Broken, s.BrokenSamples = n.directory.Broken, n.directory.BrokenSamples
	}
	return s, true
}

// SameNodes reports whether two lists agree in all that other regions and machines are told of a node.
func SameNodes(a, b []starling.Node) bool {
	return slices.EqualFunc(a, b, func(x, y starling.Node) bool {
		words := func(n *starling.Node) [6]string {
			return [...]string{n.Name, n.Addr, n.HTTP, n.Zone, n.Rack, n.Tags[rpc.TagCertificates]}
		}
		return words(&x) == words(&y) && x.Alive == y.Alive && slices.Equal(x.Roles, y.Roles)
	})
}

// IdleWorkers counts the idle workers of the other regions that answer.
func (d *Directories) IdleWorkers(now time.Time) map[string]int {
	d.mu.Lock()
	defer d.mu.Unlock()
	idle := map[string]int{}
	for name, n := range d.regions {
		if n.directory.IdleWorkers > 0 && now.Sub(n.seen) < bounds.RegionSeenWithin {
			idle[name] = n.directory.IdleWorkers
		}
	}
	return idle
}

const maxBatchDelay = 25 * time.Millisecond

// BatchDelay is how long a change waits for further ones before it is sent to a region. Commits come
// in bursts (placed, staging, rolling out), and one that misses a batch waits a whole round trip.
func (d *Directories) BatchDelay(region string) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if n := d.regions[region]; n != nil {
		return min(n.rtt/8, maxBatchDelay)
	}
	return 0
}
