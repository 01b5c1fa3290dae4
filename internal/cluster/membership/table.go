package membership

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/serf/serf"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// table has the decoded members. A cell's pool updates one from Serf's events: decoding 1,500 members for every reader
// after every change would occupy a core while the cell starts.
type table struct {
	mu      sync.Mutex
	entries []*entry // sorted by name
	latest  *entry   // the last one decoded; the next one shares its maps if they are equal

	versioned bool // this member announces a version, and expects one of the others
}

// entry is a member. Its maps and slices are never modified.
type entry struct {
	node     starling.Node
	reserved map[string]string
	addr     netip.AddrPort // of gossip
	state    State
	outdated bool // see rpc.Outdated
}

func (t *table) find(name string) (int, bool) {
	return slices.BinarySearchFunc(t.entries, name, func(e *entry, name string) int { return strings.Compare(e.node.Name, name) })
}

func (t *table) decode(m *serf.Member) *entry {
	ip, _ := netip.AddrFromSlice(m.Addr) // the gate has checked it
	e := &entry{node: decodeNode(m), reserved: map[string]string{}, addr: netip.AddrPortFrom(ip.Unmap(), m.Port), state: stateOf(m.Status)}
	for k, v := range m.Tags {
		if k, ok := strings.CutPrefix(k, prefixOwned); ok {
			e.reserved[k] = v
		}
	}
	if version := rpc.AnnouncedVersion(&e.node, e.reserved[tagVersion]); t.versioned && rpc.Outdated(version) {
		e.reserved[tagVersion], e.outdated = version, true
	}
	if t.latest != nil && maps.Equal(e.reserved, t.latest.reserved) {
		e.reserved = t.latest.reserved
	}
	if t.latest != nil && maps.Equal(e.node.Tags, t.latest.node.Tags) && slices.Equal(e.node.Roles, t.latest.node.Roles) {
		e.node.Tags, e.node.Roles = t.latest.node.Tags, t.latest.node.Roles
	}
	e.node.Roles, t.latest = slices.Clip(e.node.Roles), e
	return e
}

func (t *table) put(m *serf.Member) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i, found := t.find(m.Name)
	if !found {
		t.entries = slices.Insert(t.entries, i, nil)
	}
	t.entries[i] = t.decode(m)
}

// addMissing adds members ahead of their events. It replaces none, because a newer event may have been applied.
func (t *table) addMissing(members []serf.Member) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range members {
		if i, found := t.find(m.Name); !found {
			t.entries = slices.Insert(t.entries, i, t.decode(&m))
		}
	}
}

func (t *table) remove(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i, found := t.find(name); found {
		t.entries = slices.Delete(t.entries, i, i+1)
	}
}

func (t *table) setState(name string, state State) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i, found := t.find(name); found {
		t.entries[i].state, t.entries[i].node.Alive = state, state == StateAlive
	}
}

// get returns the zero entry for an unknown name.
func (t *table) get(name string) entry {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i, found := t.find(name); found {
		return *t.entries[i]
	}
	return entry{}
}

func (t *table) size() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.entries)
}

// all iterates over the entries with the table locked.
func (t *table) all(yield func(*entry) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.entries {
		if !yield(e) {
			return
		}
	}
}

// members returns the current table. A region's pool is small, and its servers must read their own tags at once.
func (p *Pool) members() *table {
	if p.conf.Cell != "" {
		return &p.table
	}
	t := &table{versioned: p.table.versioned}
	t.addMissing(p.serf.Members())
	return t
}

// livePeers iterates over the gossip addresses of the other live members.
func (p *Pool) livePeers(yield func(netip.AddrPort) bool) {
	for e := range p.members().all {
		if e.node.Alive && e.node.Name != p.conf.Node.Name && !yield(e.addr) {
			return
		}
	}
}
