package rpc

import (
	"context"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// RouteReadBlob reads from a region's caches through any of its servers; callers: server of any region.
const RouteReadBlob = "POST /rpc/v1/blobs/read"

// BlobRequest names a chunk or, with Manifest, the signed envelope of an artifact's manifest.
type BlobRequest struct {
	Digest   starling.Digest `json:"digest"`
	Manifest bool            `json:"manifest,omitempty"`
}

// ReadBlob returns a blob from the called region's caches. The caller verifies it.
func (c *Client) ReadBlob(ctx context.Context, q BlobRequest) (out []byte, err error) {
	err = c.call(ctx, RouteReadBlob, "", nil, q, &out)
	return out, err
}
