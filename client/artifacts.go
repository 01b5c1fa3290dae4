package client

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Artifacts lists artifacts, newest first.
func (c *Client) Artifacts(ctx context.Context) ([]*starling.Artifact, error) {
	return fetch[[]*starling.Artifact](ctx, c, http.MethodGet, "/v1/artifacts", nil, nil)
}

// ArtifactsOfSize returns the newest artifacts that have exactly that many bytes and chunks, at most limit; 0: all.
func (c *Client) ArtifactsOfSize(ctx context.Context, bytes int64, chunks, limit int) ([]*starling.Artifact, error) {
	path := fmt.Sprintf("/v1/artifacts?bytes=%d&chunks=%d&newest=%d", bytes, chunks, limit)
	return fetch[[]*starling.Artifact](ctx, c, http.MethodGet, path, nil, nil)
}

// Artifact returns one artifact's record.
func (c *Client) Artifact(ctx context.Context, d starling.Digest) (*starling.Artifact, error) {
	return fetch[*starling.Artifact](ctx, c, http.MethodGet, "/v1/artifacts/"+url.PathEscape(d.String()), nil, nil)
}

// MissingChunks returns those of the digests, 4,096 at most, that the caches lack.
func (c *Client) MissingChunks(ctx context.Context, ds []starling.Digest) ([]starling.Digest, error) {
	out, err := fetch[struct {
		Missing []starling.Digest `json:"missing"`
	}](ctx, c, http.MethodPost, "/v1/artifacts/missing", nil, map[string][]starling.Digest{"chunks": ds})
	return out.Missing, err
}

// PutChunk stores one chunk in the caches.
func (c *Client) PutChunk(ctx context.Context, d starling.Digest, data []byte) error {
	c, release := c.forChunk()
	defer release()
	return c.do(ctx, http.MethodPut, "/v1/artifacts/chunks/"+url.PathEscape(d.String()), nil, data, nil)
}

// EncodedChunk is a shorter representation of a chunk.
type EncodedChunk struct {
	Data  []byte
	Zstd  bool              // Data is compressed as one zstd frame that states its content size
	Bases []starling.Digest // if any, Data is a patch (package delta) against the concatenation of these chunks
}

// PutEncodedChunk is PutChunk for a compressed chunk or a patch. It returns ErrNotFound if the caches cannot read a base.
func (c *Client) PutEncodedChunk(ctx context.Context, chunk starling.Chunk, e EncodedChunk) error {
	query := url.Values{"size": {strconv.Itoa(chunk.Size)}, "zstd": {strconv.FormatBool(e.Zstd)}}
	var bases []string
	for _, d := range e.Bases {
		bases = append(bases, d.String())
	}
	if len(bases) > 0 {
		query.Set("bases", strings.Join(bases, ","))
		patching := *c
		patching.hasFallback = true
		c = &patching
	}
	c, release := c.forChunk()
	defer release()
	return c.do(ctx, http.MethodPut, "/v1/artifacts/chunks/"+url.PathEscape(chunk.Digest.String())+"?"+query.Encode(), nil, e.Data, nil)
}

// minGzipManifestBytes is the size from which compression saves more than a round trip.
const minGzipManifestBytes = 64 << 10

// RegisterArtifact makes an artifact of chunks that the caches hold; app may be empty.
func (c *Client) RegisterArtifact(ctx context.Context, app string, manifest []byte) (*starling.Artifact, error) {
	body := struct {
		App      string `json:"app,omitempty"`
		Manifest []byte `json:"manifest"`
		Gzip     bool   `json:"gzip,omitempty"`
	}{App: app, Manifest: manifest}
	if len(manifest) >= minGzipManifestBytes {
		var compressed bytes.Buffer
		z := gzip.NewWriter(&compressed)
		_, err := z.Write(manifest)
		if err := errors.Join(err, z.Close()); err != nil {
			return nil, fmt.Errorf("compress manifest: %w", err)
		}
		body.Manifest, body.Gzip = compressed.Bytes(), true
	}
	// Twice is as once: so a server may send it again when the leader changes.
	return fetch[*starling.Artifact](ctx, c, http.MethodPost, "/v1/artifacts", idempotent(starling.DigestOf(manifest).String()), body)
}

// Manifest returns an artifact's manifest bytes, whose SHA-256 is d; the caller checks them.
func (c *Client) Manifest(ctx context.Context, d starling.Digest) ([]byte, error) {
	return fetch[[]byte](ctx, c, http.MethodGet, "/v1/artifacts/"+url.PathEscape(d.String())+"/manifest", nil, nil)
}

// Chunk returns one chunk's bytes, whose SHA-256 is d; the caller checks them.
func (c *Client) Chunk(ctx context.Context, d starling.Digest) ([]byte, error) {
	c, release := c.forChunk()
	defer release()
	return fetch[[]byte](ctx, c, http.MethodGet, "/v1/artifacts/chunks/"+url.PathEscape(d.String()), nil, nil)
}

// Attestations returns the signed statements of the builds that gave an artifact, newest first; none if it was pushed.
func (c *Client) Attestations(ctx context.Context, d starling.Digest) ([]*starling.Attestation, error) {
	return fetch[[]*starling.Attestation](ctx, c, http.MethodGet, "/v1/artifacts/"+url.PathEscape(d.String())+"/provenance", nil, nil)
}

// DeleteArtifact deletes an artifact from all regions. It returns ErrConflict if machines need the artifact or, unless
// force is set, if a rollback could need it.
func (c *Client) DeleteArtifact(ctx context.Context, d starling.Digest, force bool) error {
	return c.do(ctx, http.MethodDelete, "/v1/artifacts/"+d.String()+"?force="+strconv.FormatBool(force), nil, nil, nil)
}
