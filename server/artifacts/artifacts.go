package artifacts

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/artifact/oci"
	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/base/rawenvelope"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const missingBatchDigests = 8192

func (s *Store) Artifact(d starling.Digest) (*starling.Artifact, bool) {
	return s.replica.View().Artifact(d)
}

func (s *Store) Artifacts() []*starling.Artifact { return s.replica.View().Artifacts() }

func (s *Store) MissingChunks(ctx context.Context, ds []starling.Digest) ([]starling.Digest, error) {
	if len(ds) > starling.MaxChunks {
		return nil, starling.Invalidf("digests", "%d digests exceed the limit of %d", len(ds), starling.MaxChunks)
	}
	return inBatches(ctx, ds, s.cfg.Blobs.Missing)
}

// asServersFault turns a refusal of this server's certificate into an error that clients retry. It concerns no permission of theirs.
func asServersFault(err error) error {
	if !errors.Is(err, starling.ErrForbidden) {
		return err
	}
	return starling.Advise(fmt.Errorf("%w: %v", starling.ErrUnavailable, err), "use another server, and check this one's clock and certificate")
}

// inBatches asks the caches for digests, some at a time.
func inBatches(ctx context.Context, ds []starling.Digest, ask func(context.Context, []starling.Digest) ([]starling.Digest, error)) ([]starling.Digest, error) {
	missing := []starling.Digest{}
	for batch := range slices.Chunk(ds, missingBatchDigests) {
		m, err := ask(ctx, batch)
		if err != nil {
			return nil, fmt.Errorf("query the caches: %w", asServersFault(err))
		}
		missing = append(missing, m...)
	}
	return missing, nil
}

func (s *Store) PutChunk(ctx context.Context, d starling.Digest, data []byte) error {
	if len(data) == 0 || len(data) > starling.MaxChunkBytes {
		return starling.Invalidf("chunk", "size of %d bytes is not between 1 and %d", len(data), starling.MaxChunkBytes)
	}
	if starling.DigestOf(data) != d {
		return fmt.Errorf("chunk %s: the data does not match: %w", d, starling.ErrCorrupt)
	}
	if err := s.cfg.Blobs.Put(ctx, d, data); err != nil {
		return fmt.Errorf("store chunk %s: %w", d, asServersFault(err))
	}
	return nil
}

func (s *Store) PutEncodedChunk(ctx context.Context, c starling.Chunk, p blobcache.Patch) error {
	if err := s.cfg.Blobs.PutEncoded(ctx, c, p); err != nil {
		return fmt.Errorf("store chunk %s: %w", c.Digest, asServersFault(err))
	}
	return nil
}

func (s *Store) RegisterArtifact(ctx context.Context, actor, uploader, app string, manifest []byte) (*starling.Artifact, error) {
	if app != "" {
		if err := starling.CheckName("app", app); err != nil {
			return nil, err
		}
		if _, ok := s.replica.View().App(app); !ok {
			return nil, fmt.Errorf("app %s: %w", app, starling.ErrNotFound)
		}
	}
	m, err := starling.DecodeManifest(manifest)
	if err != nil {
		return nil, err
	}
	digest := starling.DigestOf(manifest)
	missing, err := inBatches(ctx, chunkDigests(m), s.cfg.Blobs.Lacking)
	if err != nil {
		return nil, err
	}
	if len(missing) > 0 {
		return nil, starling.WithHint("manifest.chunks", "push again; if chunks are still missing, check that the caches have room for the artifact",
			"the caches lack %d of %d chunks, including %s: push them first",
			len(missing), len(m.Chunks), missing[0])
	}
	envelope, err := s.signPushed(ctx, digest, manifest)
	if err != nil {
		return nil, fmt.Errorf("sign artifact %s: %w", digest, err)
	}
	if err := s.cfg.Blobs.PutManifest(ctx, digest, envelope); err != nil {
		return nil, fmt.Errorf("store manifest %s: %w", digest, asServersFault(err))
	}
	files := 0
	for i := range m.Files {
		if m.Files[i].Kind == starling.KindFile {
			files++
		}
	}
	var claims *starling.Claims
	if app == "" && uploader != "" {
		claims = &starling.Claims{Uploaders: []starling.Uploader{{Caller: uploader}}}
	}
	res, err := s.replica.Propose(ctx, actor, raftfsm.TypeArtifactRegister, raftfsm.ArtifactRegister{Artifact: starling.Artifact{
		Digest: digest, App: app, Bytes: m.Bytes(), Files: files, Chunks: len(m.Chunks),
		Region: s.replica.Region, Actor: actor, CreatedAt: s.replica.Now(), Claims: claims,
	}})
	if errors.Is(err, starling.ErrConflict) {
		if err := s.demoteRefused(ctx, digest, m); err != nil {
			s.replica.Logger.Warn("cannot mark a refused push for eviction", "artifact", digest.String(), "error", err)
		}
		return nil, starling.Advise(err, "starling app quota show %s prints the quota and what uses it", app)
	}
	if err != nil {
		return nil, err
	}
	s.chunkLists.put(digest, m)
	if t := s.replica.LeaderTerm(); t != nil {
		t.State.Caches.NotePush(digest)
	}
	return res.Artifact, nil
}

// chunkDigests lists each distinct chunk of a manifest once.
func chunkDigests(m *starling.Manifest) []starling.Digest {
	seen := make(map[starling.Digest]bool, len(m.Chunks))
	var out []starling.Digest
	for i := range m.Chunks {
		if d := m.Chunks[i].Digest; !seen[d] {
			seen[d] = true
			out = append(out, d)
		}
	}
	return out
}

func (s *Store) Manifest(ctx context.Context, artifact starling.Digest) ([]byte, error) {
	return readManifest(ctx, artifact, s.ReadBlob)
}

// LocalManifest is Manifest from this region's caches only.
func (s *Store) LocalManifest(ctx context.Context, artifact starling.Digest) ([]byte, error) {
	return readManifest(ctx, artifact, s.ReadLocalBlob)
}

func readManifest(ctx context.Context, artifact starling.Digest, read func(context.Context, rpc.BlobRequest) ([]byte, error)) ([]byte, error) {
	envelope, err := read(ctx, rpc.BlobRequest{Digest: artifact, Manifest: true})
	if err != nil {
		return nil, fmt.Errorf("manifest %s: %w", artifact, err)
	}
	// The payload of a DSSE envelope (https://github.com/secure-systems-lab/dsse). The
	// digest that was asked for vouches for it; who signed it is for machines to check.
	var dsse struct {
		Payload []byte `json:"payload"`
	}
	if err := rawenvelope.Unmarshal(envelope, &dsse, &dsse.Payload); err != nil || starling.DigestOf(dsse.Payload) != artifact {
		return nil, fmt.Errorf("manifest %s: the stored envelope does not match: %w", artifact, starling.ErrCorrupt)
	}
	return dsse.Payload, nil
}

func (s *Store) Chunk(ctx context.Context, d starling.Digest) ([]byte, error) {
	data, err := s.ReadBlob(ctx, rpc.BlobRequest{Digest: d})
	if err != nil {
		return nil, fmt.Errorf("chunk %s: %w", d, err)
	}
	return data, nil
}

// ImageDeclarations reads the volumes and ports of the image in an artifact, which need not have reached this region yet.
func (s *Store) ImageDeclarations(ctx context.Context, artifact starling.Digest) (starling.ImageDeclarations, error) {
	read := func(ctx context.Context, q rpc.BlobRequest) ([]byte, error) {
		data, err := s.ReadCached(ctx, q)
		if a, ok := s.Artifact(artifact); err != nil && ok && a.Region != s.replica.Region {
			return rpc.RouteReadBlob.Call(ctx, rpc.NewClient(s.replica.Router.ToRegion(a.Region, nil)), q)
		}
		return data, err
	}
	text, err := readManifest(ctx, artifact, read)
	if err != nil {
		return starling.ImageDeclarations{}, err
	}
	m, err := starling.DecodeManifest(text)
	if err != nil {
		return starling.ImageDeclarations{}, err
	}
	return oci.Declarations(m, func(d starling.Digest) ([]byte, error) { return read(ctx, rpc.BlobRequest{Digest: d}) })
}
