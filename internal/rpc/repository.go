package rpc

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Routes by which servers, which have neither git nor its credentials, have a worker look at a repository.
const (
	RouteSubjects  = "POST /rpc/v1/looks/subjects" // leader of the home; callers: server of any region
	RouteLookLease = "POST /rpc/v1/looks/lease"    // leader; callers: worker; waits
	RouteLookEnd   = "POST /rpc/v1/looks/{id}/end" // leader; callers: worker
)

// Look asks for some commits of a repository or, without SHAs, for its refs and the newest commits of one.
type Look struct {
	ID   string   `json:"id"`
	Git  string   `json:"git"`
	Ref  string   `json:"ref,omitempty"`  // empty: the default branch
	SHAs []string `json:"shas,omitempty"` // starling.MaxAskedCommits at most
}

// LookResult is what a worker has found.
type LookResult struct {
	starling.Repository
	Problem string `json:"problem,omitempty"`
}

// SubjectsRequest asks for commits of an app.
type SubjectsRequest struct {
	App  string   `json:"app"`
	SHAs []string `json:"shas"` // starling.MaxAskedCommits at most
}

// LookLease waits for a look; the result is nil if there is none.
func (c *Client) LookLease(ctx context.Context, wait time.Duration) (*Look, error) {
	var out *Look
	err := c.call(ctx, RouteLookLease, "", blocking(0, wait), struct{}{}, &out)
	return out, err
}

// LookEnd answers a look.
func (c *Client) LookEnd(ctx context.Context, id string, r LookResult) error {
	return c.call(ctx, RouteLookEnd, id, nil, r, nil)
}

// Subjects returns those of the commits that can be found.
func (c *Client) Subjects(ctx context.Context, r SubjectsRequest) ([]starling.Commit, error) {
	var out []starling.Commit
	err := c.call(ctx, RouteSubjects, "", nil, r, &out)
	return out, err
}
