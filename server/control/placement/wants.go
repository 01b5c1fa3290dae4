package placement

import (
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/internal/base/sorteddiff"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/artifactset"
	"github.com/starlingdeploy/starling/server/control/neighbours"
)

// Priorities of what the caches are to hold. A deployment's own is added to the first two.
const (
	WantUnderWay  = 1000
	WantDraft     = 800 // and its deployment's own
	wantGoal      = 500
	wantPrevious  = 400
	wantBuild     = 300
	wantKeptBuild = 100
	wantKept      = 0
)

// WantList is what the region's caches are to hold, for long-polling caches. It
// lives in the leader's memory, for one term.
type WantList struct {
	mu      sync.Mutex
	wants   rpc.Wants
	changed broadcast.Signal // notified at the next change

	fsm, dirs, stored uint64 // versions that it was made from
	made              bool
	claims            Claims
	goals             func(raftfsm.View) []*starling.Goal
	set               map[starling.Digest]rpc.Want
	toggled           artifactset.Changes // added or removed
	blocked           starling.Digest     // see makeRoom; zero: none
}

// NewWantList returns an empty list. Versions begin at the term's time, so that they
// grow from leader to leader; readers only compare for difference.
func NewWantList(leader string, since time.Time, goals func(raftfsm.View) []*starling.Goal) *WantList {
	return &WantList{
		goals: goals, set: map[starling.Digest]rpc.Want{},
		wants: rpc.Wants{Index: uint64(max(since.UnixMilli(), 1)), Replicas: 1, Wants: []rpc.Want{}, Reign: leader},
	}
}

// Update edits the list where the state or the directories have changed.
func (w *WantList) Update(v raftfsm.View, dirs *neighbours.Directories, stored *StoredBoard, self string, replicas int) {
	dirsAt, storedAt := dirs.At(), stored.at()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.made && w.fsm == v.Index() && w.dirs == dirsAt && w.stored == storedAt && w.wants.Replicas == replicas {
		return
	}
	due := artifactset.Changes{All: !w.made || !w.blocked.IsZero()}
	w.claims.Take(v, w.goals(v))
	w.claims.changed.MoveTo(&due)
	dirs.TakeChanges(&due)
	stored.takeChanges(&due)
	w.fsm, w.dirs, w.stored = v.Index(), dirsAt, storedAt
	unpinned := w.unpinned(v, stored, self)
	edited := w.edit(due, func(artifact starling.Digest) (rpc.Want, bool) {
		x, claimed := w.claims.want(artifact, dirs, self)
		return x, claimed && !unpinned(x)
	})
	drafts, revoked := WantedDrafts(v, dirs), []string{}
	for _, m := range v.MachinesIn(starling.StandingRevoked) {
		revoked = append(revoked, m.Name)
	}
	if w.made && !edited && w.wants.Replicas == replicas && reflect.DeepEqual(drafts, w.wants.Drafts) && slices.Equal(revoked, w.wants.Revoked) {
		return
	}
	w.made = true
	w.wants.Index++
	w.wants.Replicas, w.wants.Drafts, w.wants.Revoked = replicas, drafts, revoked
	w.changed.Notify()
}

// edit replaces the wants of some artifacts, and reports whether any has changed.
func (w *WantList) edit(due artifactset.Changes, want func(starling.Digest) (rpc.Want, bool)) bool {
	artifacts := slices.Collect(maps.Keys(due.Some))
	if due.All {
		artifacts = slices.AppendSeq(append(artifacts, w.claims.artifacts()...), maps.Keys(w.set))
		slices.SortFunc(artifacts, artifactset.Compare)
	}
	var removed, added []rpc.Want
	for _, artifact := range slices.Compact(artifacts) {
		old, was := w.set[artifact]
		now, is := want(artifact)
		if was != is {
			w.toggled.Add(artifact)
		} else if old.Equal(&now) {
			continue
		}
		if was {
			removed = append(removed, old)
			delete(w.set, artifact)
		}
		if is {
			added, w.set[artifact] = append(added, now), now
		}
	}
	if len(removed)+len(added) == 0 {
		return false
	}
	w.wants.Wants = sorteddiff.Edit(w.wants.Wants, removed, added, (*rpc.Want).Compare)
	return true
}

// unpinned returns a test for claimed artifacts that the caches need not hold.
func (w *WantList) unpinned(v raftfsm.View, stored *StoredBoard, self string) func(rpc.Want) bool {
	var homedHere map[starling.Digest]bool
	if !w.blocked.IsZero() {
		homedHere = artifactsHomedIn(v, self)
	}
	return func(x rpc.Want) bool {
		refillable, _ := stored.Has(x.Artifact)
		if w.blocked.IsZero() {
			return refillable && x.Priority == wantKept
		}
		return refillable && x.Priority <= wantGoal || !homedHere[x.Artifact] && x.Priority <= wantPrevious
	}
}

func artifactsHomedIn(v raftfsm.View, region string) map[starling.Digest]bool {
	homed := map[starling.Digest]bool{}
	for _, a := range v.Apps() {
		if a.Home != region {
			continue
		}
		if g, ok := v.Goal(a.Name); ok {
			homed[g.Previous] = true
		}
		for _, r := range v.Releases(a.Name) {
			homed[r.Artifact] = true
		}
	}
	return homed
}

// ReviewCaches notes the caches that are broken, late or full. The next Update edits the list accordingly.
func (w *WantList) ReviewCaches(caches *CacheBoard, now time.Time) {
	w.exclude(caches.review(w.has, now))
	w.makeRoom(caches)
}

// makeRoom looks for a deployment whose artifact does not fit into a cache. Until that deployment ends, Update unpins
// the other releases that the object store has, and the earlier releases of apps whose home is another region.
func (w *WantList) makeRoom(caches *CacheBoard) {
	refused := caches.refused()
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(refused) == 0 && w.blocked.IsZero() {
		return
	}
	var blocked starling.Digest
	for _, x := range w.wants.Wants {
		if x.Priority > wantGoal && (refused[x.Artifact] || x.Artifact == w.blocked) {
			blocked = x.Artifact
		}
	}
	w.made = w.made && blocked.IsZero() == w.blocked.IsZero()
	w.blocked = blocked
}

// exclude sets the caches for which the others do not wait. The next Update publishes them.
func (w *WantList) exclude(caches []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Equal(caches, w.wants.Excluded) {
		w.wants.Excluded, w.made = caches, false
	}
}

func (w *WantList) has(artifact starling.Digest) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, ok := w.set[artifact]
	return ok
}

func (w *WantList) takeChanges(into *artifactset.Changes) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.toggled.MoveTo(into)
}

// Current returns the list as it is now.
func (w *WantList) Current() rpc.Wants {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.wants
}

// After returns the list, whether it is another than the one with index, and what is closed at its next change.
func (w *WantList) After(index uint64) (wants rpc.Wants, news bool, changed <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.wants, w.made && w.wants.Index != index, w.changed.Next()
}

// UnderWay lists the deployments and builds of all regions that have not ended.
func UnderWay(v raftfsm.View) []*starling.Deployment {
	var out []*starling.Deployment
	f := starling.DeploymentFilter{Active: true, Limit: 1000, Kinds: starling.DeploymentsAndBuilds}
	for {
		page := v.Deployments(f)
		out = append(out, page...)
		if len(page) < f.Limit {
			return out
		}
		f.Before = page[len(page)-1].ID
	}
}
