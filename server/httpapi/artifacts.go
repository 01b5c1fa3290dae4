package httpapi

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/auth/privacy"
)

type (
	artifactRead struct {
		Digest starling.Digest `path:"digest"`
	}
	chunkWrite struct {
		Digest starling.Digest `path:"digest"`
		Size   int             `query:"size" minimum:"0" doc:"Size of the decoded chunk in bytes; required with zstd or bases"`
		Zstd   bool            `query:"zstd" doc:"The body is compressed as one zstd frame"`
		Bases  string          `query:"bases" maxLength:"575" doc:"The body is a patch against these chunks: up to 8 comma-separated digests"`
		Conditional
	}
	none struct{}
	// bytesAnswer is content that never changes, named by its digest.
	bytesAnswer struct {
		ContentType  string `header:"Content-Type"`
		CacheControl string `header:"Cache-Control"`
		NoSniff      string `header:"X-Content-Type-Options"`
		Body         []byte
	}
)

type missingBody struct {
	Chunks []starling.Digest `json:"chunks" doc:"Up to 4096 chunk digests"`
}

type missingAnswer struct {
	Missing []starling.Digest `json:"missing"`
}

type registerBody struct {
	App      string `json:"app,omitempty" doc:"App that the artifact belongs to; empty means any app"`
	Manifest []byte `json:"manifest" doc:"The manifest's bytes, in base64; their SHA-256 is the artifact's digest"`
	Gzip     bool   `json:"gzip,omitempty" doc:"The manifest is compressed with gzip; the digest is that of the uncompressed bytes"`
}

// manifest returns the uncompressed manifest.
func (b registerBody) manifest() (data []byte, _ error) {
	if !b.Gzip {
		return b.Manifest, nil
	}
	z, err := gzip.NewReader(bytes.NewReader(b.Manifest))
	if err == nil {
		data, err = io.ReadAll(io.LimitReader(z, starling.MaxManifestBytes+1))
	}
	if err != nil {
		return nil, starling.Invalidf("manifest", "cannot be decompressed: %v", err)
	}
	if len(data) > starling.MaxManifestBytes {
		return nil, starling.Invalidf("manifest", "is longer than %d bytes when decompressed", starling.MaxManifestBytes)
	}
	return data, nil
}

type artifactsRead struct {
	Blocking
	Bytes  int64 `query:"bytes" default:"-1" minimum:"-1" doc:"Filter by size in bytes; -1 matches any size"`
	Chunks int   `query:"chunks" default:"-1" minimum:"-1" doc:"Filter by number of chunks; -1 matches any number"`
	Newest int   `query:"newest" minimum:"0" doc:"Maximum number of artifacts to return; 0 returns all"`
}

// filter returns the artifacts that the query selects.
func (in *artifactsRead) filter(all []*starling.Artifact) []*starling.Artifact {
	var out []*starling.Artifact
	for _, a := range all {
		if in.Bytes >= 0 && a.Bytes != in.Bytes || in.Chunks >= 0 && a.Chunks != in.Chunks {
			continue
		}
		if out = append(out, a); len(out) == in.Newest {
			break
		}
	}
	return out
}

func (a *api) registerArtifacts() {
	register(a, route{
		method: http.MethodGet, path: "/v1/artifacts", id: "list-artifacts", summary: "List artifacts, newest first",
		role:   starling.ACLViewer,
		demand: needsRead(),
	}, func(ctx context.Context, in *artifactsRead) (*answer[[]*starling.Artifact], error) {
		index, err := a.block(ctx, in.Blocking)
		if err != nil {
			return nil, err
		}
		all := a.reader(ctx).Artifacts(a.Artifacts.Artifacts())
		return &answer[[]*starling.Artifact]{index, list(in.filter(all))}, nil
	})
	register(a, route{
		method: http.MethodPost, path: "/v1/artifacts", id: "register-artifact", summary: "Record an artifact whose chunks are all stored",
		role: starling.ACLDeployer, place: atLeader, body: registerBody{}, upload: true, maxBytes: maxRegisterBytes, status: http.StatusCreated,
		demand: needsAct(starling.ActDeploy, (*api).onAppInBody),
	}, a.registerArtifact)
	register(a, route{
		method: http.MethodGet, path: "/v1/artifacts/{digest}", id: "get-artifact", summary: "Show an artifact",
		role:   starling.ACLViewer,
		demand: needsInspect((*api).onArtifact),
	}, func(ctx context.Context, in *artifactRead) (*answer[*starling.Artifact], error) {
		index := a.State.Leader().Index
		art, ok := a.Artifacts.Artifact(in.Digest)
		if !ok {
			return nil, fmt.Errorf("artifact %s: %w", in.Digest, starling.ErrNotFound)
		}
		return &answer[*starling.Artifact]{index, a.reader(ctx).Shown(art)}, nil
	})
	register(a, route{
		method: http.MethodGet, path: pathManifest, id: "get-manifest", summary: "Read an artifact's manifest",
		role:   starling.ACLViewer,
		demand: needsInspect((*api).onArtifact),
	}, func(ctx context.Context, in *artifactRead) (*bytesAnswer, error) {
		b, err := a.Artifacts.Manifest(ctx, in.Digest)
		return immutable("application/json", b, err)
	})
	register(a, route{
		method: http.MethodGet, path: pathProvenance, id: "get-attestations", summary: "Read the signed SLSA provenance of an artifact's builds, newest first",
		role: starling.ACLViewer, place: atArtifact,
		demand: needsInspect((*api).onArtifact),
	}, func(ctx context.Context, in *artifactRead) (*answer[[]*starling.Attestation], error) {
		all, err := a.Artifacts.Attestations(ctx, in.Digest)
		if err != nil {
			return nil, err
		}
		all = slices.DeleteFunc(all, hiddenAttestation(a.reader(ctx)))
		return &answer[[]*starling.Attestation]{a.State.Leader().Index, list(all)}, nil
	})
	register(a, route{
		method: http.MethodPost, path: "/v1/artifacts/missing", id: "missing-chunks", summary: "List the chunks that are missing from the caches",
		role: starling.ACLDeployer, body: missingBody{},
		demand: needsAct(starling.ActDeploy, nil),
	}, a.missingChunks)
	register(a, route{
		method: http.MethodPut, path: pathChunk, id: "put-chunk", summary: "Store a chunk",
		role: starling.ACLDeployer, raw: true, upload: true, maxBytes: starling.MaxChunkBytes, status: http.StatusNoContent,
		demand: needsAct(starling.ActDeploy, nil),
	}, a.putChunk)
	register(a, route{
		method: http.MethodGet, path: pathChunk, id: "get-chunk", summary: "Read a chunk",
		role:   starling.ACLViewer,
		demand: needsRead(),
	}, func(ctx context.Context, in *artifactRead) (*bytesAnswer, error) {
		b, err := a.Artifacts.Chunk(ctx, in.Digest)
		return immutable("application/octet-stream", b, err)
	})
}

func (a *api) registerArtifact(ctx context.Context, _ *none) (*answer[*starling.Artifact], error) {
	c := callOf(ctx)
	var body registerBody
	if err := decode(c.body, &body); err != nil {
		return nil, err
	}
	if len(body.Manifest) == 0 {
		return nil, starling.Invalidf("manifest", "is missing")
	}
	if body.App != "" {
		if err := starling.CheckName("app", body.App); err != nil {
			return nil, err
		}
	}
	manifest, err := body.manifest()
	if err != nil {
		return nil, err
	}
	art, err := a.Artifacts.RegisterArtifact(ctx, c.actor, privacy.Caller(c.token), body.App, manifest)
	if err != nil {
		return nil, adviseUploader(err)
	}
	return &answer[*starling.Artifact]{a.State.Leader().Index, a.reader(ctx).Shown(art)}, nil
}

// putChunk needs no lock around its condition: whoever comes between stores the same bytes.
func (a *api) putChunk(ctx context.Context, in *chunkWrite) (*none, error) {
	c := callOf(ctx)
	if c.conditions.given() {
		missing, err := a.Artifacts.MissingChunks(ctx, []starling.Digest{in.Digest})
		if err == nil {
			err = c.conditions.toChange(version{what: "chunk " + in.Digest.Short(), exists: len(missing) == 0})
		}
		if err != nil {
			return nil, err
		}
	}
	if !in.Zstd && in.Bases == "" {
		return nothing(adviseUploader(a.Artifacts.PutChunk(ctx, in.Digest, c.body)))
	}
	// Naming a base grants nothing: get-chunk serves any caller who knows a digest, and private manifests hide theirs.
	encoded := blobcache.Patch{Data: c.body, Frame: in.Zstd}
	for text := range strings.FieldsFuncSeq(in.Bases, func(r rune) bool { return r == ',' }) {
		base, err := starling.ParseDigest(text)
		if err != nil {
			return nil, starling.Invalidf("bases", "%.80q is not a digest", text)
		}
		encoded.Bases = append(encoded.Bases, base)
	}
	return nothing(adviseUploader(a.Artifacts.PutEncodedChunk(ctx, starling.Chunk{Digest: in.Digest, Size: in.Size}, encoded)))
}

func (a *api) missingChunks(ctx context.Context, _ *none) (*answer[missingAnswer], error) {
	var body missingBody
	if err := decode(callOf(ctx).body, &body); err != nil {
		return nil, err
	}
	if len(body.Chunks) == 0 || len(body.Chunks) > maxMissingDigests {
		return nil, starling.Invalidf("chunks", "%d digests: want 1 to %d", len(body.Chunks), maxMissingDigests)
	}
	for _, d := range body.Chunks {
		if d.IsZero() {
			return nil, starling.Invalidf("chunks", "one digest is empty")
		}
	}
	missing, err := a.Artifacts.MissingChunks(ctx, body.Chunks)
	if err != nil {
		return nil, adviseUploader(err)
	}
	return &answer[missingAnswer]{a.State.Leader().Index, missingAnswer{list(missing)}}, nil
}

func immutable(contentType string, b []byte, err error) (*bytesAnswer, error) {
	if err != nil {
		return nil, err
	}
	return &bytesAnswer{contentType, "private, max-age=31536000, immutable", "nosniff", b}, nil
}

// nothing answers without a body.
func nothing(err error) (*none, error) {
	if err != nil {
		return nil, err
	}
	return &none{}, nil
}
