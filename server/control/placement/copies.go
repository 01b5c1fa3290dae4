package placement

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Complete reports whether every live cache has reported its share of an artifact as pinned and complete.
func (b *CacheBoard) Complete(artifact starling.Digest) bool { return b.holding(artifact).complete }

// Failure returns the first live cache that has failed to get its share of an artifact, and why.
func (b *CacheBoard) Failure(artifact starling.Digest) (cache, problem string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range b.live {
		if h := b.holds[name][artifact]; !h.Complete && h.Problem != "" {
			return name, h.Problem
		}
	}
	return "", ""
}

// NotePush records that an artifact has just been pushed to the caches.
func (b *CacheBoard) NotePush(artifact starling.Digest) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.noteArrival(artifact, true)
}

func (b *CacheBoard) noteArrival(artifact starling.Digest, pushed bool) {
	if b.arrivals != nil && len(b.arrivals) < maxHoldsPerCache {
		b.arrivals[artifact] = b.arrivals[artifact] || pushed
	}
}

// TakeArrivals returns the artifacts that were pushed (true), or that a cache has completed (false), since the last call.
func (b *CacheBoard) TakeArrivals() (arrivals map[starling.Digest]bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	arrivals, b.arrivals = b.arrivals, map[starling.Digest]bool{}
	return arrivals
}

// refused returns the artifacts that a full cache has failed to get. Nothing is unpinned for an excluded cache.
func (b *CacheBoard) refused() map[starling.Digest]bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	refused := map[starling.Digest]bool{}
	for _, name := range b.live {
		if short := b.words[name].short; short == nil || !short.Full || !b.working(name) {
			continue
		}
		for artifact, h := range b.holds[name] {
			refused[artifact] = refused[artifact] || h.Problem != ""
		}
	}
	return refused
}

// FailedRefills returns the artifacts that a live cache could get from nowhere. It may repeat some.
func (b *CacheBoard) FailedRefills() (failed []starling.Digest) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for f := range b.failing {
		if b.holds[f.cache][f.artifact].RefillFailed && slices.Contains(b.live, f.cache) {
			failed = append(failed, f.artifact)
		}
	}
	return failed
}

// AnyFailing reports whether a cache has a problem with any artifact.
func (b *CacheBoard) AnyFailing() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.failing) > 0
}
