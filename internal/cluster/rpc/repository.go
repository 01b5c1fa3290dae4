package rpc

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Look is a repository query: for specific commits or, without SHAs, for the refs and the newest commits of one ref.
type Look struct {
	ID   string   `json:"id"`
	Git  string   `json:"git"`
	App  string   `json:"app,omitempty"`  // whose source Git is
	Ref  string   `json:"ref,omitempty"`  // empty: the default branch
	SHAs []string `json:"shas,omitempty"` // starling.MaxAskedCommits at most
	Tags bool     `json:"tags,omitempty"` // asks for TagsDigest of the one commit in SHAs
	Diff bool     `json:"diff,omitempty"` // asks for Diff from the one commit in SHAs to Ref

	Compare []starling.OutOfOrder `json:"compare,omitempty"` // asks for OutOfOrder

	Image *ImageQuery `json:"image,omitempty"` // in place of Git
}

// ImageQuery asks what a registry has under a reference.
type ImageQuery struct {
	Reference     string       `json:"reference"`
	Architectures []string     `json:"architectures,omitempty"`
	Secret        string       `json:"secret,omitempty"` // the name of the credentials in Secrets
	Secrets       SecretValues `json:"secrets,omitempty"`
}

// LookResult is a worker's result for a repository query.
type LookResult struct {
	starling.Repository
	Image   *starling.ImageInfo `json:"image,omitempty"`
	Problem string              `json:"problem,omitempty"`

	OutOfOrder []bool `json:"out_of_order,omitempty"` // for each pair in Look.Compare

	TagsDigest string `json:"tags_digest,omitempty"` // see buildinputs.Tags

	Diff *starling.CommitDiff `json:"diff,omitempty"` // workers of 0.7.0 omit it
}

// SubjectsRequest asks for commits of an app.
type SubjectsRequest struct {
	App  string   `json:"app"`
	SHAs []string `json:"shas"` // starling.MaxAskedCommits at most
}

// LookLease long-polls for a repository query. The result is nil if there is none.
func (c *Client) LookLease(ctx context.Context, wait time.Duration) (*Look, error) {
	query := blocking(0, wait)
	query.Set("images", "1") // servers of 0.7.0 require it
	return RouteLookLease.WithQuery(query).Call(ctx, c, struct{}{})
}

// LookEnd reports the result of a repository query.
func (c *Client) LookEnd(ctx context.Context, id string, r LookResult) error {
	return RouteLookEnd.WithID(id).Send(ctx, c, r)
}
