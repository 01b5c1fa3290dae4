package placement

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	cacheSilentAfter = 12 * time.Second // an idle cache reports every 5 s
	cacheLateAfter   = 2 * time.Second  // behind the other caches, at least
	cacheLateFor     = 30 * time.Second // for which a late cache is excluded
)

// cacheHealth is the part of a CacheBoard that decides which caches placement waits for. An excluded cache keeps its
// share and serves reads, so it catches up by itself.
type cacheHealth struct {
	reviewedAt time.Time
	lastReport time.Time // of any cache
	times      map[string]cacheTimes
	pending    map[starling.Digest]*pendingArtifact
	excluded   []string // sorted; never all live caches; not modified in place
}

type cacheTimes struct {
	liveSince time.Time
	lateUntil time.Time
	lateAgain bool // it was late soon after its last exclusion had ended
}

// pendingArtifact times an artifact that is not placed yet.
type pendingArtifact struct {
	listedAt time.Time // when the first cache reported on it
	heldAt   time.Time // when working caches held every chunk
}

// review updates the excluded caches, and returns them with the dead ones, which other caches may still see alive.
func (b *CacheBoard) review(wanted func(starling.Digest) bool, now time.Time) (unusable []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reviewedAt = now
	maps.DeleteFunc(b.times, func(name string, _ cacheTimes) bool { return !slices.Contains(b.live, name) })
	maps.DeleteFunc(b.pending, func(d starling.Digest, _ *pendingArtifact) bool { return !wanted(d) })
	var faulty, faultyOrLate []string
	for _, name := range b.live {
		s, ok := b.times[name]
		if !ok {
			s.liveSince = now
		}
		if now.After(s.lateUntil) && b.late(name, now) {
			s.lateUntil, s.lateAgain = now.Add(cacheLateFor), now.Sub(s.lateUntil) < cacheLateFor
		}
		b.times[name] = s
		fault := b.fault(name, b.lastReport)
		if fault != "" {
			faulty = append(faulty, name)
		}
		if fault != "" || now.Before(s.lateUntil) {
			faultyOrLate = append(faultyOrLate, name)
		}
	}
	var excluded []string
	if len(faultyOrLate) < len(b.live) {
		excluded = faultyOrLate
	} else if len(faulty) < len(b.live) {
		excluded = faulty
	}
	b.excluded = excluded
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b.known)), b.working)
}

// working and the following methods, up to covered, need b.mu.
func (b *CacheBoard) working(name string) bool {
	return slices.Contains(b.live, name) && !slices.Contains(b.excluded, name)
}

// overdue reports whether a second copy has taken much longer than the first.
func (p *pendingArtifact) overdue(now time.Time) bool {
	return !p.heldAt.IsZero() && now.Sub(p.heldAt) >= max(cacheLateAfter, p.heldAt.Sub(p.listedAt))
}

// late reports whether a cache delays an artifact that others have begun, or finished.
func (b *CacheBoard) late(name string, now time.Time) bool {
	for artifact, p := range b.pending {
		_, listed := b.holds[name][artifact]
		if !listed && now.Sub(p.listedAt) >= cacheLateAfter || p.overdue(now) && !b.holdsShare(name, artifact) {
			return true
		}
	}
	return false
}

func (b *CacheBoard) fault(name string, now time.Time) starling.NodeFault {
	w := b.words[name]
	s, reviewed := b.times[name]
	switch {
	case reviewed && min(now.Sub(w.at), now.Sub(s.liveSince)) >= cacheSilentAfter:
		return starling.FaultUnresponsive
	case w.fault == "" && w.short != nil && w.short.Full && w.short.Disk:
		return starling.FaultDiskFull
	}
	return w.fault
}

// Broken lists the live caches that are broken. One counts as silent only while another reports, since the
// leader may be the cause otherwise.
func (b *CacheBoard) Broken(region string) []starling.BrokenNode {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.brokenAt(region, b.lastReport)
}

// Blocking lists the live caches if none of them works.
func (b *CacheBoard) Blocking(region string) []starling.BrokenNode {
	b.mu.Lock()
	defer b.mu.Unlock()
	if all := b.brokenAt(region, b.reviewedAt); len(all) == len(b.live) {
		return starling.FirstBroken(all)
	}
	return nil
}

func (b *CacheBoard) brokenAt(region string, now time.Time) (all []starling.BrokenNode) {
	for _, name := range b.live {
		fault := b.fault(name, now)
		if s := b.times[name]; fault == "" && s.lateAgain && now.Before(s.lateUntil) {
			fault = starling.FaultStalled
		}
		if fault != "" {
			all = append(all, starling.BrokenNode{Node: name, Region: region, Role: starling.RoleCache, Fault: fault})
		}
	}
	return all
}

// Warnings lists the live caches that are short of room, by name.
func (b *CacheBoard) Warnings() []starling.Warning {
	b.mu.Lock()
	defer b.mu.Unlock()
	var out []starling.Warning
	for _, name := range b.live {
		short := b.words[name].short
		if short == nil {
			continue
		}
		how := "almost full"
		if short.Full {
			how = "full"
		}
		w := starling.Warning{
			Kind: starling.WarningCacheFull, Subject: name,
			Text: fmt.Sprintf("cache %s is %s of artifacts that are in use", name, how), Hint: "raise its `cache.max_bytes`, or add a cache",
		}
		if short.Disk {
			w.Text, w.Hint = fmt.Sprintf("the disk of cache %s is %s", name, how), "free up disk space, or add a cache"
		}
		out = append(out, w)
	}
	return out
}
