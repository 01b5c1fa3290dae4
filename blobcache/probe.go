package blobcache

import (
	"context"
	"errors"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Holds implements Store.
func (s *DiskStore) Holds(d starling.Digest) bool {
	_, ok := s.index.peek(key{digest: d})
	return ok
}

// Holds implements Store.
func (s *MemStore) Holds(d starling.Digest) bool {
	_, ok := s.index.peek(key{digest: d})
	return ok
}

// holds answers a has request for one chunk.
func (s *Server) holds(peer starling.Identity, q request, d starling.Digest) bool {
	if q.artifact.IsZero() {
		s.promise(peer, d)
	} else if s.cfg.Store != nil && s.cfg.Store.Holds(d) {
		return true
	}
	_, ok := s.cfg.Source.Stat(d)
	return ok
}

// Prober finds out whether nodes hold an artifact, without protecting its chunks from eviction or deletion.
type Prober struct {
	Client *Client
	Verify func(envelope []byte, artifact starling.Digest) (*starling.Manifest, error)
}

// Complete reports whether the nodes together hold an artifact's manifest and all its chunks. It returns an error only if
// they do not, and one of them did not respond.
func (p Prober) Complete(ctx context.Context, addrs []string, artifact starling.Digest) (complete bool, err error) {
	err = PreferResponsive(ctx, func(ctx context.Context) (err error) {
		complete, err = p.complete(ctx, addrs, artifact)
		return err
	}, addrs)
	return complete, err
}

func (p Prober) complete(ctx context.Context, addrs []string, artifact starling.Digest) (bool, error) {
	m, errs := p.manifest(ctx, addrs, artifact)
	if m == nil {
		return false, errs
	}
	missing := make([]starling.Digest, len(m.Chunks))
	for i, c := range m.Chunks {
		missing[i] = c.Digest
	}
	for _, addr := range addrs {
		held, err := p.Client.has(ctx, addr, artifact, missing)
		if errs = errors.Join(errs, err); err != nil {
			continue
		}
		rest := missing[:0]
		for i, d := range missing {
			if !held[i] {
				rest = append(rest, d)
			}
		}
		if missing = rest; len(missing) == 0 {
			return true, nil
		}
	}
	return false, errs
}

func (p Prober) manifest(ctx context.Context, addrs []string, artifact starling.Digest) (_ *starling.Manifest, errs error) {
	for _, addr := range addrs {
		envelope, err := p.Client.GetManifest(ctx, addr, artifact)
		if err == nil {
			var m *starling.Manifest
			if m, err = p.Verify(envelope, artifact); err == nil {
				return m, nil
			}
		}
		if !errors.Is(err, starling.ErrNotFound) && !errors.Is(err, starling.ErrCorrupt) {
			errs = errors.Join(errs, err)
		}
	}
	return nil, errs
}
