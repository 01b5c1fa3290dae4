package placement

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// holdsShare reports whether a cache has at least its share under the present membership, and still reports.
func (b *CacheBoard) holdsShare(name string, artifact starling.Digest) bool {
	h := b.holds[name][artifact]
	return h.Complete && slices.Equal(namesWithout(h.Caches, h.Substitutes), namesWithout(b.live, h.Substitutes)) &&
		b.fault(name, b.lastReport) != starling.FaultUnresponsive
}

// holdAll reports whether the shares of some caches include every chunk: fewer caches than replicas may be missing.
func (b *CacheBoard) holdAll(holders []string, artifact starling.Digest, replicas int) bool {
	missing := namesWithout(b.live, holders)
	return len(holders) > 0 && !slices.ContainsFunc(holders, func(name string) bool {
		return len(namesWithout(missing, b.holds[name][artifact].Substitutes)) >= max(replicas, 1)
	})
}

// covered reports whether every chunk of an artifact is in a cache, and no cache is still worth waiting for. A broken
// cache must not block deployments that an absent one would not.
func (b *CacheBoard) covered(artifact starling.Digest, replicas int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	var holders, faultless []string
	awaited := false
	for _, name := range b.live {
		h, listed := b.holds[name][artifact]
		if listed && b.pending[artifact] == nil {
			b.pending[artifact] = &pendingArtifact{listedAt: b.reviewedAt}
		}
		if !b.holdsShare(name, artifact) {
			awaited = awaited || b.working(name) && (h.Complete || h.Problem == "")
			continue
		}
		if holders = append(holders, name); b.fault(name, b.lastReport) == "" {
			faultless = append(faultless, name)
		}
	}
	p := b.pending[artifact]
	switch {
	case p == nil:
		return false
	case !b.holdAll(faultless, artifact, replicas):
		p.heldAt = time.Time{}
	case p.heldAt.IsZero():
		p.heldAt = b.reviewedAt
	}
	if awaited && !p.overdue(b.reviewedAt) || !b.holdAll(holders, artifact, replicas) {
		return false
	}
	delete(b.pending, artifact)
	return true
}

func namesWithout(names, omitted []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(omitted, name) })
}
