package agent

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// Bounds of what is served to other machines.
const (
	maxServeBufferBytes = 32 << 20 // chunks in memory, being sent; beyond that peers are told busy
	maxServeStreams     = 512
)

// source is the catalog as blobcache serves it.
type source struct {
	*catalog
	spoiled func(r *release) // a chunk of r was found damaged
}

var (
	_ blobcache.FrameSource  = source{}
	_ blobcache.StreamSource = source{}
)

// Stat implements blobcache.Source.
func (s source) Stat(d starling.Digest) (int, bool) { return s.stat(d) }

// Chunk implements blobcache.Source.
func (s source) Chunk(_ context.Context, d starling.Digest, buf []byte) ([]byte, error) {
	var problem error
	for _, r := range s.all() {
		b, err := r.read(d, buf)
		switch {
		case err == nil:
			return b, nil
		case errors.Is(err, starling.ErrCorrupt):
			s.spoiled(r)
		case !errors.Is(err, starling.ErrNotFound):
			problem = err
		}
	}
	if problem != nil {
		return nil, problem
	}
	return nil, starling.ErrNotFound
}

// Stored implements blobcache.FrameSource.
func (s source) Stored(ctx context.Context, d starling.Digest, buf []byte) (data []byte, frame bool, err error) {
	for _, r := range s.all() {
		if data, frame = r.frames.read(d, buf); frame {
			return data, true, nil
		}
	}
	data, err = s.Chunk(ctx, d, buf)
	return data, false, err
}

// Stream implements blobcache.StreamSource.
func (s source) Stream(d starling.Digest) iter.Seq2[[]byte, error] {
	releases := s.all()
	if slices.ContainsFunc(releases, func(r *release) bool { return r.frames.has(d) }) {
		return nil
	}
	for _, r := range releases {
		blocks := r.stream(d)
		if blocks == nil {
			continue
		}
		return func(yield func([]byte, error) bool) {
			blocks(func(block []byte, err error) bool {
				if errors.Is(err, starling.ErrCorrupt) {
					s.spoiled(r)
				}
				return yield(block, err)
			})
		}
	}
	return nil
}

// Wait implements blobcache.Source. Only children wait for a machine's chunks: see Agent.Relay.
func (s source) Wait(context.Context, starling.Digest) error { return starling.ErrNotFound }

// Manifest implements blobcache.Source.
func (s source) Manifest(_ context.Context, artifact starling.Digest) ([]byte, error) {
	return s.envelope(artifact)
}

// WaitManifest implements blobcache.Source.
func (s source) WaitManifest(ctx context.Context, artifact starling.Digest) error {
	for {
		added := s.added.Next()
		envelope, fetching := s.incomingEnvelope(artifact)
		if envelope != nil || slices.ContainsFunc(s.all(), func(r *release) bool { return r.artifact == artifact }) {
			return nil
		}
		select {
		case <-added:
		case <-ctx.Done():
			if fetching {
				return blobcache.ErrPending
			}
			return starling.ErrNotFound
		}
	}
}

// Source returns what this machine holds, for a process that serves it together with
// a cache's store; otherwise the agent does, by Config.AcceptBlob.
func (a *Agent) Source() blobcache.Source {
	return source{catalog: a.catalog, spoiled: func(r *release) { a.run.post(releaseSpoiled{a: a, rel: r}) }}
}

// serveBlobs serves what this machine holds to the other machines of its region.
func (a *Agent) serveBlobs(ctx context.Context) error {
	if a.conf.AcceptBlob == nil {
		return nil
	}
	server := blobcache.NewServer(blobcache.ServerConfig{
		Region: a.conf.Node.Region, Source: a.Source(), Logger: a.log,
		MaxStreams: maxServeStreams, MaxBufferBytes: maxServeBufferBytes, Account: a.Account, Relay: a.Relay, Patcher: a.swarm.patcher,
		MaxUploads: swarm.UploadSlots, MaxUploadsQueued: swarm.UploadQueueChunks,
		Upload: a.upload, Load: a.conf.Load, Urgency: a.catalog.urgency,
	})
	err := server.Serve(ctx, blobcache.Accept(a.conf.AcceptBlob))
	if err != nil {
		return fmt.Errorf("serve blobs: %w", err)
	}
	return nil
}

// releaseSpoiled says that files of a release are not what they were.
type releaseSpoiled struct {
	light
	common
	a   *Agent
	rel *release
}

func (e releaseSpoiled) apply() {
	f, r := e.a.swarm, e.rel
	e.a.log.Warn("a release chunk on disk is corrupt", "artifact", r.artifact.Short())
	for _, d := range f.downloads {
		d.withdrawOffer()
	}
	d := f.downloads[r.artifact]
	switch {
	case !f.taking(r.artifact) || f.parts[r.artifact].resting: // who asks for it will be told what is left
	case f.parts[r.artifact].rel != r: // another app's release is the one that others know of
	case d != nil && d.rel == r:
		f.step(swarm.Lost{Artifact: r.artifact, Chunks: missingChunks(r)})
	default: // what runs is not repaired in place, but others must not be sent here for it
		f.step(swarm.Begin{Artifact: r.artifact, Chunks: r.manifest.Chunks, Have: haveOf(r), Seed: true})
	}
}
