package starling

import "time"

// Bounds of a region's fleet.
const (
	MaxMachinesPerRegion = 150_000
	MaxCellMachines      = 1_500 // of a cell, also while it waits to be split
	MaxJoinTokens        = 1_000 // of a region
	MaxMachineTags       = 32
)

// Standing is what the region makes of a machine that it knows.
type Standing string

// The standings. A machine that is removed is not known any more.
const (
	StandingActive   Standing = "active"
	StandingDraining Standing = "draining" // is no goal's target, and runs nothing unless it is cordoned
	StandingRevoked  Standing = "revoked"  // its certificates are void
)

// Machine is a machine that a region knows: enrolled with a join token, or registered
// with a certificate that an operator made. It is recorded in the region's Raft when it
// comes, moves or goes, and never by a deployment.
type Machine struct {
	Name       string            `json:"name"`
	Zone       string            `json:"zone,omitempty"`
	Rack       string            `json:"rack,omitempty"`
	Tags       map[string]string `json:"tags,omitempty"`
	Granted    []string          `json:"granted,omitempty"` // what its token says of it and it cannot change: keys of Tags, and "zone"; sorted
	Cell       string            `json:"cell,omitempty"`    // empty: none, since it is revoked, or was and has not been heard since
	Slot       int               `json:"slot"`              // its place in the cell's bitmaps, 0 to MaxCellMachines-1
	Gossip     string            `json:"gossip,omitempty"`  // host:port in its cell, as last registered: a seed for others
	Key        Digest            `json:"key,omitzero"`      // SHA-256 of its public key; zero: its certificate was made by hand
	Token      string            `json:"token,omitempty"`   // ID of the join token that it came with
	Standing   Standing          `json:"standing"`
	EnrolledAt time.Time         `json:"enrolled_at"`

	// A draining machine is either Cordoned and keeps its apps, or Evicted and stops them.
	// With neither, an earlier release drained it, and its agent keeps that release's behaviour.
	Cordoned bool `json:"cordoned,omitempty"`
	Evicted  bool `json:"evicted,omitempty"`
	// Worker is set only in the result of a cordon or drain that applied to a worker.
	Worker bool `json:"worker,omitempty" audit:"-"`

	RemoveAfter Duration `json:"remove_after,omitzero"` // if set, the machine is ephemeral, and is removed after this absence

	// LastOf is set only in the result of a drain. It lists the apps that no other machine of the region is left to run; a pointer, to keep stored records small.
	LastOf *[]string `json:"last_of,omitempty" audit:"-"`
}

// KeepsApps reports whether the machine's standing lets it run apps.
func (m *Machine) KeepsApps() bool { return m.Standing == StandingActive || m.Cordoned }

// Node returns what selectors see of a machine of a region.
func (m *Machine) Node(region string) Node {
	return Node{Name: m.Name, Region: region, Zone: m.Zone, Rack: m.Rack, Tags: m.Tags}
}

// Cell is a set of machines that gossip in one pool and swarm together, near each other
// as far as their numbers allow. Its name is unique in its region.
type Cell struct {
	Name      string    `json:"name"`
	Zone      string    `json:"zone,omitempty"` // of most of its machines when it was made
	Machines  int       `json:"machines"`
	Racks     int       `json:"racks"`     // that they stand in; those that name none stand in none
	KeyEpoch  uint64    `json:"key_epoch"` // of its gossip key; grows with each rotation
	Version   uint64    `json:"version"`   // Raft index of the last change to who belongs to it, or to its key
	ChangedAt time.Time `json:"changed_at"`
}

// JoinToken lets machines enrol. Its secret is shown once and kept hashed.
type JoinToken struct {
	ID        string            `json:"id"` // public
	Name      string            `json:"name,omitempty"`
	Hash      Digest            `json:"hash"`           // of the secret; never leaves the servers
	Tags      map[string]string `json:"tags,omitempty"` // that every machine gets which comes with it
	Zone      string            `json:"zone,omitempty"` // that its machines must be in; empty: any
	Uses      int               `json:"uses"`           // machines that came with it, counted once each
	MaxUses   int               `json:"max_uses"`       // 1 to MaxMachinesPerRegion
	CreatedAt time.Time         `json:"created_at"`
	ExpiresAt time.Time         `json:"expires_at"`
	Revoked   bool              `json:"revoked,omitempty"`

	RemoveAfter Duration `json:"remove_after,omitzero"` // if set, its machines are ephemeral, and Uses counts only those still enrolled

	// Roles are those of a host that joins with `starling cluster join`. Empty: only the machine role.
	Roles []Role       `json:"roles,omitempty"`
	Hosts []JoinedHost `json:"hosts,omitempty"` // that have joined with other roles; MaxUses at most
	// Sealed holds the authorities of a new region, encrypted with a key that only the token's text has. Such a token admits nobody here.
	Sealed []byte `json:"sealed,omitempty"`
}
