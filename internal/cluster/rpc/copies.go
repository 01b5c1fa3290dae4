package rpc

import (
	"context"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// MaxListedArtifacts bounds the response of RouteListed.
const MaxListedArtifacts = 1 << 19

var (
	// RouteCopies returns where a region has each of the requested artifacts, in their order.
	RouteCopies = Route[CopiesRequest, []RegionCopies]{Pattern: "POST /rpc/v1/copies", Role: starling.RoleServer, AnyRegion: true, Leader: true}
	// RouteHolders returns the addresses of a few machines that may hold an artifact.
	RouteHolders = Route[starling.Digest, []string]{Pattern: "POST /rpc/v1/copies/holders", Role: starling.RoleCache, Leader: true}
	// RouteListed returns the concatenated artifact digests of all listed releases.
	RouteListed = Route[None, []byte]{Pattern: "GET /rpc/v1/copies/listed", Role: starling.RoleCache, Leader: true}
)

// CopiesRequest names at most MaxReadinessArtifacts artifacts.
type CopiesRequest struct {
	Artifacts []starling.Digest `json:"artifacts"`
	Fresh     bool              `json:"fresh,omitempty"` // do not reuse an earlier result
}

// RegionCopies says which places in a region have a complete artifact.
type RegionCopies struct {
	Caches      bool `json:"caches,omitempty"`
	Machines    bool `json:"machines,omitempty"`
	ObjectStore bool `json:"object_store,omitempty"`
	Unchecked   bool `json:"unchecked,omitempty"` // a place did not respond
}

// Any reports whether the region has a copy.
func (c RegionCopies) Any() bool { return c.Caches || c.Machines || c.ObjectStore }

// Holders calls RouteHolders.
func (c *Client) Holders(ctx context.Context, artifact starling.Digest) ([]string, error) {
	return RouteHolders.Call(ctx, c, artifact)
}

// ListedArtifacts calls RouteListed.
func (c *Client) ListedArtifacts(ctx context.Context) (all []starling.Digest, _ error) {
	const size = len(starling.Digest{})
	b, err := RouteListed.Call(ctx, c, None{})
	for d := range slices.Chunk(b[:len(b)/size*size], size) {
		all = append(all, starling.Digest(d))
	}
	return all, err
}
