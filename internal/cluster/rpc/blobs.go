package rpc

import "github.com/starlingdeploy/starling/pkg/starling"

// BlobRequest names a chunk or, with Manifest, the signed envelope of an artifact's manifest.
type BlobRequest struct {
	Digest   starling.Digest `json:"digest"`
	Manifest bool            `json:"manifest,omitempty"`
}
