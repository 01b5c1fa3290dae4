// Package refill restores artifacts that no cache can deliver, from the region's machines or a backup.
package refill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	chunksInFlight    = 24
	maxMisses         = 64              // consecutive chunks that no source delivers, after which an attempt ends
	maxSourceFailures = 3               // consecutive, after which a source is tried last
	busyFor           = 5 * time.Second // for which a chunk is requested again from a busy machine
	busyPause         = 100 * time.Millisecond
	machineWithin     = 5 * time.Second // for a machine to say whether it has the manifest
)

// Source is a place to read artifacts from. It is not trusted, and returns ErrNotFound for what it lacks. It must be safe
// for concurrent use.
type Source interface {
	Manifest(ctx context.Context, artifact starling.Digest) (envelope []byte, err error)
	// Chunk reads into buf, or into a larger buffer if buf is too short.
	Chunk(ctx context.Context, artifact, chunk starling.Digest, buf []byte) ([]byte, error)
}

// Config says where to refill a store from.
type Config struct {
	Store  blobcache.Store
	Verify func(envelope []byte, artifact starling.Digest) (*starling.Manifest, error)
	Client *blobcache.Client
	// Machines returns the addresses of a few machines that may hold an artifact. It may be nil.
	Machines func(ctx context.Context, artifact starling.Digest) ([]string, error)
	// Backup is tried after the machines. It may be nil.
	Backup Source
}

// Fill stores the given chunks of an artifact or, if there are none, its manifest.
func (c *Config) Fill(ctx context.Context, artifact starling.Digest, chunks []starling.Digest) error {
	a := &attempt{cfg: c, artifact: artifact}
	findErr := a.findMachines(ctx)
	if a.machines = len(a.sources); c.Backup != nil {
		a.sources = append(a.sources, &source{Source: c.Backup})
	}
	var err error
	switch {
	case len(a.sources) == 0:
		err = fmt.Errorf("%w on the region's machines", starling.ErrNotFound)
	case len(chunks) == 0:
		err = a.manifest(ctx)
	default:
		err = a.chunks(ctx, chunks)
	}
	if err != nil {
		return fmt.Errorf("refill artifact %s: %w", artifact.Short(), errors.Join(err, findErr))
	}
	return nil
}

// attempt is the state of one call of Fill.
type attempt struct {
	cfg      *Config
	artifact starling.Digest
	sources  []*source // machines first
	machines int
}

type source struct {
	Source
	failures atomic.Int64 // consecutive
}

// findMachines adds the machines that have the artifact's manifest.
func (a *attempt) findMachines(ctx context.Context) error {
	if a.cfg.Machines == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, machineWithin)
	defer cancel()
	addrs, err := a.cfg.Machines(ctx, a.artifact)
	errs := make([]error, len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() { errs[i] = a.cfg.Client.HasManifest(ctx, addr, a.artifact) })
	}
	wg.Wait()
	for i, addr := range addrs {
		if errs[i] == nil {
			a.sources = append(a.sources, &source{Source: machine{a.cfg.Client, addr}})
		} else if !errors.Is(errs[i], starling.ErrNotFound) {
			err = errs[i]
		}
	}
	return err
}

func (a *attempt) manifest(ctx context.Context) (err error) {
	for _, s := range a.sources {
		var envelope []byte
		if envelope, err = s.Manifest(ctx, a.artifact); err != nil {
			continue
		}
		if _, err = a.cfg.Verify(envelope, a.artifact); err == nil {
			return a.cfg.Store.PutManifest(ctx, a.artifact, envelope)
		}
	}
	return err
}

func (a *attempt) chunks(ctx context.Context, chunks []starling.Digest) error {
	var next, misses atomic.Int64
	var g errgroup.Group
	for range min(chunksInFlight, len(chunks)) {
		g.Go(func() (failed error) {
			var buf []byte
			for misses.Load() < maxMisses && ctx.Err() == nil && !errors.Is(failed, blobcache.ErrFull) {
				i := int(next.Add(1) - 1)
				if i >= len(chunks) {
					break
				}
				if err := a.chunk(ctx, i, chunks[i], &buf); err != nil {
					failed = err
					misses.Add(1)
				} else {
					misses.Store(0)
				}
			}
			return cmp.Or(failed, ctx.Err())
		})
	}
	return g.Wait()
}

// chunk stores the nth chunk from the first source that has it intact.
func (a *attempt) chunk(ctx context.Context, n int, d starling.Digest, buf *[]byte) (failed error) {
	if a.cfg.Store.Holds(d) {
		return nil
	}
	for _, s := range a.order(n) {
		data, err := s.Chunk(ctx, a.artifact, d, *buf)
		if err == nil {
			*buf = data
			if err = a.cfg.Store.Put(ctx, d, data); !errors.Is(err, starling.ErrCorrupt) {
				s.failures.Store(0)
				return err
			}
			err = fmt.Errorf("the stored copy of chunk %s is damaged: %w", d.Hex(), starling.ErrCorrupt)
		}
		if s.failures.Add(1); failed == nil || errors.Is(failed, starling.ErrNotFound) {
			failed = err
		}
	}
	return failed
}

// order returns the sources for the nth chunk. It spreads the load over the machines.
func (a *attempt) order(n int) []*source {
	var working, failing []*source
	for i, s := range a.sources {
		if i < a.machines {
			s = a.sources[(i+n)%a.machines]
		}
		if s.failures.Load() < maxSourceFailures {
			working = append(working, s)
		} else {
			failing = append(failing, s)
		}
	}
	return append(working, failing...)
}

// machine is the Source for one machine's releases.
type machine struct {
	client *blobcache.Client
	addr   string
}

func (m machine) Manifest(ctx context.Context, artifact starling.Digest) ([]byte, error) {
	return m.client.GetManifest(ctx, m.addr, artifact)
}

func (m machine) Chunk(ctx context.Context, artifact, chunk starling.Digest, buf []byte) ([]byte, error) {
	for began := time.Now(); ; {
		data, err := m.client.Fetch(ctx, m.addr, blobcache.Fetch{Digest: chunk, Artifact: artifact}, buf)
		pause := blobcache.AskAgainAfter(err) // a machine serves only a few chunks at a time
		if !errors.Is(err, starling.ErrUnavailable) || time.Since(began) > busyFor || retry.Sleep(ctx, max(pause, busyPause)) != nil {
			return data, err
		}
	}
}
