package rpc

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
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
	return RouteLookLease.WithQuery(blocking(0, wait)).Call(ctx, c, struct{}{})
}

// LookEnd answers a look.
func (c *Client) LookEnd(ctx context.Context, id string, r LookResult) error {
	return RouteLookEnd.WithID(id).Send(ctx, c, r)
}
