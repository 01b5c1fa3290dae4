package starling

import (
	"context"
	"fmt"
	"slices"
)

// Role is a part that a process plays. One process may play several.
type Role string

// The roles.
const (
	RoleServer  Role = "server"
	RoleCache   Role = "cache"
	RoleWorker  Role = "worker"
	RoleMachine Role = "machine"
)

// Roles lists all roles.
var Roles = []Role{RoleServer, RoleCache, RoleWorker, RoleMachine}

// Node is a member of a region, as gossip knows it.
type Node struct {
	Name   string            `json:"name"`
	Region string            `json:"region"`
	Zone   string            `json:"zone,omitempty"`
	Rack   string            `json:"rack,omitempty"`
	Roles  []Role            `json:"roles"`
	Tags   map[string]string `json:"tags,omitempty"` // free tags
	Addr   string            `json:"addr"`           // host:port of its QUIC endpoint
	HTTP   string            `json:"http,omitempty"` // host:port of its HTTP API; servers only
	Alive  bool              `json:"alive"`
}

// Has reports whether n plays r.
func (n *Node) Has(r Role) bool { return slices.Contains(n.Roles, r) }

// Identity is what a verified certificate says of its holder.
type Identity struct {
	Cluster string
	Region  string
	Name    string
	Roles   []Role

	// EphemeralKey is the digest of an ephemeral machine's public key, and zero for others. Its name may have passed to another machine.
	EphemeralKey Digest `json:",omitzero"`
}

// Has reports whether id may act as r.
func (id Identity) Has(r Role) bool { return slices.Contains(id.Roles, r) }

func (id Identity) String() string {
	return fmt.Sprintf("%s/%s %v", id.Region, id.Name, id.Roles)
}

type identityKey struct{}

// WithIdentity returns a context that carries the verified identity of the peer.
func WithIdentity(ctx context.Context, id Identity) context.Context {
	return context.WithValue(ctx, identityKey{}, id)
}

// IdentityFrom returns the peer's identity, and false if the caller was not authenticated.
func IdentityFrom(ctx context.Context) (Identity, bool) {
	id, ok := ctx.Value(identityKey{}).(Identity)
	return id, ok
}
