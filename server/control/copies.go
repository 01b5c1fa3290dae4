package control

import (
	"fmt"
	"slices"
	"sync"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// StoredBoard knows which artifacts the region's object store has. The zero value is that of a region without one.
type StoredBoard struct {
	mu      sync.Mutex
	stored  map[starling.Digest]bool
	unknown bool
	version uint64
	changed changedArtifacts
}

// Set replaces the complete artifacts, and keeps the map. known is false until the store has been listed.
func (b *StoredBoard) Set(stored map[starling.Digest]bool, known bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, set := range []map[starling.Digest]bool{b.stored, stored} {
		for artifact := range set {
			if b.stored[artifact] != stored[artifact] {
				b.changed.add(artifact)
			}
		}
	}
	b.stored, b.unknown = stored, !known
	b.version++
}

// Has reports whether the store has an artifact.
func (b *StoredBoard) Has(artifact starling.Digest) (stored, known bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.stored[artifact], !b.unknown
}

func (b *StoredBoard) takeChanges(into *changedArtifacts) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.changed.moveTo(into)
}

func (b *StoredBoard) at() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.version
}

// Complete reports whether every live cache has reported its share of an artifact as pinned and complete.
func (b *CacheBoard) Complete(artifact starling.Digest) bool { return b.holding(artifact).complete }

// failure returns the first live cache that has failed to get its share of an artifact, and why.
func (b *CacheBoard) failure(artifact starling.Digest) (cache, problem string) {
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

func (b *CacheBoard) anyFailing() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.failing) > 0
}

// CopyWarnings names the apps whose newest release, or the one that a rollback restores, a cache lacks and cannot get.
func (r *LeaderState) CopyWarnings(v raftfsm.View) (out []starling.Warning) {
	if !r.Caches.anyFailing() {
		return nil
	}
	for _, a := range v.Apps() {
		rel, ok := v.Release(a.Name)
		if !ok {
			continue
		}
		artifact, which := rel.Artifact, "current"
		if g, ok := v.Goal(a.Name); ok && g.Artifact != artifact {
			if d, ok := v.Deployment(g.Deployment); ok && d.RollbackOf != "" {
				artifact, which = g.Artifact, "restored"
			}
		}
		if cache, problem := r.Caches.failure(artifact); cache != "" {
			out = append(out, starling.Warning{
				Kind: starling.WarningFewCopies, Subject: a.Name,
				Text: fmt.Sprintf("the %s release of app %s has too few copies: cache %s lacks files of it: %s", which, a.Name, cache, problem),
				Hint: "`starling app releases " + a.Name + "` shows where copies are. If there is none, push or deploy it again before you replace machines",
			})
		}
	}
	return out
}

// Holders describes the machines of a region that may hold an artifact.
type Holders struct {
	Reported bool     // at least one has reported that it does
	Likely   []string // live machines in the cells of those
	Possible []string // other live machines that were its targets
}

// HoldersOf looks at every app that has the artifact in a release or goal.
func (r *LeaderState) HoldersOf(v raftfsm.View, artifact starling.Digest) (h Holders) {
	for _, g := range v.Goals() {
		var targets []string
		if g.Artifact == artifact {
			targets = append(targets, g.Deploy.Targets)
		}
		for _, rel := range v.Releases(g.App) {
			if rel.Artifact == artifact && !slices.Contains(targets, rel.Deploy.Targets) {
				targets = append(targets, rel.Deploy.Targets)
			}
		}
		if len(targets) > 0 {
			r.Cells.addHolders(&h, g, artifact, targets)
		}
	}
	return h
}

func (b *CellBoard) addHolders(h *Holders, g *starling.Goal, artifact starling.Digest, targets []string) {
	var selected starling.AnyOf
	for _, text := range targets {
		if sel, err := starling.StoredSelector(text); err == nil { // an invalid one has selected no machine
			selected = append(selected, sel)
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.cells {
		list := &h.Possible
		for _, e := range c.accepted {
			if a := e.on(g); a != nil && (a.Held[artifact.String()] > 0 || artifact == g.Artifact && a.Counts.Staged > 0) {
				h.Reported, list = true, &h.Likely
			}
		}
		for slot, m := range c.machines {
			if m == nil || !c.alive.Has(slot) {
				continue
			}
			if n := c.node(m); selected.Matches(&n) {
				*list = append(*list, m.Name)
			}
		}
	}
}

// HasPlaced reports whether another region has said that its caches hold an artifact.
func (d *Directories) HasPlaced(region string, artifact starling.Digest) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, ok := d.regions[region]
	return ok && n.holds(artifact)
}
