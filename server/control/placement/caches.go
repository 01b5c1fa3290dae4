package placement

import (
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/sorteddiff"
	"github.com/starlingdeploy/starling/internal/cluster/goaldiff"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/bounds"
	"github.com/starlingdeploy/starling/server/control/internal/artifactset"
)

const maxHoldsPerCache = rpc.MaxCellApps * (raftfsm.MaxReleasesPerApp + starling.MaxKeptBuilds + 2) // with the goal and a queued deployment

// CacheBoard holds the last report of each cache of the region. It lives in the
// leader's memory, for one term.
type CacheBoard struct {
	mu       sync.Mutex
	changed  artifactset.Changes        // in what holding returns
	failing  map[cachedArtifact]bool    // holds with a problem or a failed refill
	lists    map[string][]rpc.CacheHold // as last reported, by cache
	live     []string                   // names of live caches, sorted
	known    map[string]bool
	holds    map[string]map[starling.Digest]rpc.CacheHold // by cache
	words    map[string]cacheWord                         // by cache
	ahead    map[string]map[string]aheadHold              // for builds, by cache and deployment
	aheadAt  map[string]time.Time                         // when the first of them were known, by deployment
	baseline map[string]*wanBaseline                      // by app
	arrivals map[starling.Digest]bool                     // nil until TakeArrivals is called
	goals    goaldiff.Tracker

	cacheHealth
}

type cachedArtifact struct {
	cache    string
	artifact starling.Digest
}

// aheadFor is how long it is remembered what a cache has fetched for a build that it says no more of: the build has
// ended, and its goal may be seen here only after that report.
const aheadFor = 10 * time.Second

// aheadHold is what a cache has fetched for a build before there was a manifest.
type aheadHold struct {
	bytes int64
	said  time.Time // last
}

// wanBaseline is what each cache had pulled of an artifact before a goal asked for
// it, so that a deployment is charged only with what moved for it.
type wanBaseline struct {
	generation starling.Generation
	had        bool             // the region held the artifact when the goal came
	before     map[string]int64 // bytes, by cache
	ahead      int64            // bytes that had been fetched for the build that made it
	aheadAt    time.Time        // since when; zero: none had
}

// holding is what the region's caches together hold of an artifact.
type holding struct {
	done, total int  // chunks, replicas counted
	complete    bool // each live cache holds its share under the present membership
	empty       bool // each live cache has spoken, and together they hold nothing
}

// NewCacheBoard returns an empty board.
func NewCacheBoard() *CacheBoard {
	return &CacheBoard{
		holds:    map[string]map[starling.Digest]rpc.CacheHold{},
		failing:  map[cachedArtifact]bool{},
		lists:    map[string][]rpc.CacheHold{},
		words:    map[string]cacheWord{},
		ahead:    map[string]map[string]aheadHold{},
		aheadAt:  map[string]time.Time{},
		baseline: map[string]*wanBaseline{},

		cacheHealth: cacheHealth{times: map[string]cacheTimes{}, pending: map[starling.Digest]*pendingArtifact{}},
	}
}

// SetMembers takes the present membership and forgets caches that left it.
func (b *CacheBoard) SetMembers(all []starling.Node) {
	known := map[string]bool{}
	var live []string
	for _, n := range all {
		if !n.Has(starling.RoleCache) {
			continue
		}
		known[n.Name] = true
		if n.Alive && n.Addr != "" {
			live = append(live, n.Name)
		}
	}
	slices.Sort(live)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.changed.All = b.changed.All || !slices.Equal(b.live, live)
	b.live, b.known = live, known
	for name := range b.holds {
		if !known[name] {
			b.setHolds(name, nil)
			delete(b.holds, name)
			delete(b.lists, name)
			delete(b.words, name)
			delete(b.ahead, name)
		}
	}
}

func (b *CacheBoard) takeChanges(into *artifactset.Changes) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.changed.MoveTo(into)
}

// CountLive returns the number of live caches, at least 1.
func (b *CacheBoard) CountLive() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return max(1, len(b.live))
}

// Record takes a cache's report; it stands for all that the cache holds.
func (b *CacheBoard) Record(r rpc.CacheReport, at time.Time) error {
	if len(r.Holds) > maxHoldsPerCache || len(r.Drafts) > rpc.MaxDrafts {
		return starling.Invalidf("holds", "%d holds and %d drafts exceed the limits of %d and %d", len(r.Holds), len(r.Drafts), maxHoldsPerCache, rpc.MaxDrafts)
	}
	for i := range r.Holds {
		h := &r.Holds[i]
		if n := max(len(h.Caches), len(h.Substitutes)); n > bounds.MaxCachesPerRegion {
			return starling.Invalidf("holds.caches", "%d exceeds the limit of %d", n, bounds.MaxCachesPerRegion)
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.known[r.Name] {
		return starling.ErrNotFound
	}
	b.setHolds(r.Name, r.Holds)
	b.words[r.Name], b.lastReport = wordOf(&r, at), at
	ahead := make(map[string]aheadHold, len(r.Drafts))
	for id, h := range b.ahead[r.Name] {
		if at.Sub(h.said) < aheadFor && len(ahead) < rpc.MaxDrafts {
			ahead[id] = h
		}
	}
	b.ahead[r.Name] = ahead
	for _, d := range r.Drafts {
		ahead[d.Deployment] = aheadHold{d.WANBytes, at}
		if d.WANBytes > 0 && b.aheadAt[d.Deployment].IsZero() {
			b.aheadAt[d.Deployment] = at
		}
	}
	b.forgetAhead()
	return nil
}

// setHolds applies the differences from a cache's previous list.
func (b *CacheBoard) setHolds(cache string, list []rpc.CacheHold) {
	if b.holds[cache] == nil {
		b.holds[cache] = map[starling.Digest]rpc.CacheHold{}
	}
	before := func(i, j int) bool { return list[i].Compare(&list[j]) < 0 }
	if !sort.SliceIsSorted(list, before) {
		list = slices.Clone(list)
		sort.Slice(list, before)
	}
	old, holds := b.lists[cache], b.holds[cache]
	for i, j := range sorteddiff.Pairs(old, list, (*rpc.CacheHold).Compare) {
		if j < 0 {
			delete(b.failing, cachedArtifact{cache, old[i].Artifact})
			delete(holds, old[i].Artifact)
			b.changed.Add(old[i].Artifact)
		} else if i < 0 || !old[i].Equal(&list[j]) {
			h := list[j]
			if b.arrivals != nil && h.Complete && !holds[h.Artifact].Complete {
				b.noteArrival(h.Artifact, false)
			}
			h.Problem = starling.Clip(h.Problem, starling.MaxReasonBytes)
			holds[h.Artifact] = h
			if delete(b.failing, cachedArtifact{cache, h.Artifact}); h.Problem != "" || h.RefillFailed {
				b.failing[cachedArtifact{cache, h.Artifact}] = true
			}
			b.changed.Add(h.Artifact)
		}
	}
	b.lists[cache] = append(old[:0], list...)
}

// forgetAhead drops the beginnings of what no cache fetches ahead any more.
func (b *CacheBoard) forgetAhead() {
	for id := range b.aheadAt {
		known := false
		for _, builds := range b.ahead {
			_, ok := builds[id]
			known = known || ok
		}
		if !known {
			delete(b.aheadAt, id)
		}
	}
}

// FetchedAhead returns what the caches had fetched from other regions for a goal's
// artifact when the goal came, and when that began; zero: nothing. False: the goal has not been looked at yet.
func (b *CacheBoard) FetchedAhead(goal *starling.Goal) (bytes int64, since time.Time, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if base := b.baseline[goal.App]; base != nil && base.generation == goal.Generation {
		return base.ahead, base.aheadAt, true
	}
	return 0, time.Time{}, false
}

// holding merges what the live caches say of an artifact.
func (b *CacheBoard) holding(artifact starling.Digest) holding {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := holding{complete: len(b.live) > 0, empty: len(b.live) > 0}
	for _, name := range b.live {
		c, ok := b.holds[name][artifact]
		if !ok || !slices.Equal(c.Caches, b.live) {
			h.complete, h.empty = false, false
		}
		if !ok {
			continue
		}
		if !c.Complete {
			h.complete = false
		}
		if c.Complete || c.ChunksDone > 0 || c.ChunksTotal <= 0 {
			h.empty = false
		}
		h.done += max(c.ChunksDone, 0)
		h.total += max(c.ChunksTotal, 0)
	}
	return h
}

// KeepGoals begins to count what is pulled for new goals and forgets those that are
// no longer in force. It must see a goal before its artifact can be placed.
func (b *CacheBoard) KeepGoals(goals []*starling.Goal, placed func(starling.Digest) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	changed, removed := b.goals.Next(goals)
	for _, app := range removed {
		delete(b.baseline, app)
	}
	for _, g := range changed {
		if base := b.baseline[g.App]; base != nil && base.generation == g.Generation {
			continue
		}
		base := &wanBaseline{generation: g.Generation, had: placed(g.Artifact), before: map[string]int64{}}
		for name, holds := range b.holds {
			if h, ok := holds[g.Artifact]; ok && base.had {
				base.before[name] = h.WANBytes
			}
		}
		base.aheadAt = b.aheadAt[g.Deployment]
		for _, builds := range b.ahead {
			base.ahead += builds[g.Deployment].bytes
		}
		b.baseline[g.App] = base
	}
}

// WANBytes returns what the region's caches pulled from other regions for a goal.
func (b *CacheBoard) WANBytes(goal *starling.Goal) int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	base := b.baseline[goal.App]
	if base == nil || base.generation != goal.Generation {
		return 0
	}
	var sum int64
	for name, holds := range b.holds {
		h, ok := holds[goal.Artifact]
		if !ok {
			continue
		}
		before, seen := base.before[name]
		if !seen && base.had || h.WANBytes < before { // first word of this term, or the cache began anew
			before = h.WANBytes
			base.before[name] = before
		}
		sum += h.WANBytes - before
	}
	return sum
}

// Placing describes a region's progress with an artifact in chunks of the artifact.
func (b *CacheBoard) Placing(region string, placed bool, digest starling.Digest, artifact *starling.Artifact) starling.Placing {
	h := b.holding(digest)
	p := starling.Placing{Name: region, Placed: placed, ChunksDone: h.done, ChunksTotal: h.total}
	if artifact == nil {
		return p
	}
	p.ChunksTotal = artifact.Chunks
	switch {
	case placed:
		p.ChunksDone = artifact.Chunks
	case h.total > 0:
		p.ChunksDone = int(int64(artifact.Chunks) * int64(min(h.done, h.total)) / int64(h.total))
	default:
		p.ChunksDone = 0
	}
	return p
}

// cacheWord is what a cache last said of itself.
type cacheWord struct {
	used, most int64
	at         time.Time
	short      *rpc.Shortage
	links      []starling.RegionLink
	fault      starling.NodeFault
}

// Tell adds what a cache last reported.
func (b *CacheBoard) Tell(c *starling.CacheStatus, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	w, ok := b.words[c.Name]
	if !ok {
		return
	}
	c.Heard, c.SilentMS = true, max(0, now.Sub(w.at).Milliseconds())
	c.UsedBytes, c.MaxBytes = w.used, w.most
	for _, h := range b.holds[c.Name] {
		c.Artifacts++
		c.WANBytes += max(0, h.WANBytes)
		c.OutBytes += max(0, h.OutBytes)
		if !h.Complete {
			c.Pulling++
		}
		if c.Problem == "" {
			c.Problem = h.Problem
		}
	}
}

func wordOf(r *rpc.CacheReport, at time.Time) cacheWord {
	return cacheWord{max(0, r.UsedBytes), max(0, r.MaxBytes), at, r.Short, cacheLinks(r.Links), starling.NodeFault(starling.Clip(string(r.Fault), 63))}
}

// FetchedFromRegions returns how much of an artifact the caches have fetched from other regions, for any goal.
func (b *CacheBoard) FetchedFromRegions(artifact starling.Digest) (bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, holds := range b.holds {
		bytes += holds[artifact].WANBytes
	}
	return bytes
}
