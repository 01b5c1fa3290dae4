package control

import (
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/broadcast"
	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Priorities of what the caches are to hold. A deployment's own is added to the first two.
const (
	WantUnderWay = 1000
	WantDraft    = 800 // and its deployment's own
	wantGoal     = 500
	wantPrevious = 400
	wantKept     = 0
)

// WantList is what the region's caches are to hold, for long-polling caches. It
// lives in the leader's memory, for one term.
type WantList struct {
	mu      sync.Mutex
	wants   rpc.Wants
	changed broadcast.Signal // notified at the next change

	fsm, dirs uint64 // the state and directories it was made from
	made      bool
	claims    Claims
	set       map[starling.Digest]bool // of the artifacts; never changed
	blocked   starling.Digest          // see makeRoom; zero: none
}

// newWantList returns an empty list. Versions begin at the term's time, so that they
// grow from leader to leader; readers only compare for difference.
func newWantList(leader string, since time.Time) *WantList {
	return &WantList{
		wants: rpc.Wants{Index: uint64(max(since.UnixMilli(), 1)), Replicas: 1, Wants: []rpc.Want{}, Reign: leader},
	}
}

// Update makes the list anew if the state or the directories have changed.
func (w *WantList) Update(v raftfsm.View, dirs *Directories, stored *StoredBoard, self string, replicas int) {
	version := dirs.At() + stored.at()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.made && w.fsm == v.Index() && w.dirs == version && w.wants.Replicas == replicas {
		return
	}
	same := !w.claims.Take(v) && w.made && w.dirs == version
	w.fsm, w.dirs = v.Index(), version
	drafts, revoked := dirs.DraftsOf(v), []string{}
	for _, m := range v.MachinesIn(starling.StandingRevoked) {
		revoked = append(revoked, m.Name)
	}
	sameRest := w.wants.Replicas == replicas && reflect.DeepEqual(drafts, w.wants.Drafts) && slices.Equal(revoked, w.wants.Revoked)
	if same && sameRest {
		return
	}
	var homedHere map[starling.Digest]bool
	if !w.blocked.IsZero() {
		homedHere = artifactsHomedIn(v, self)
	}
	wants := slices.DeleteFunc(w.claims.Wants(dirs, self), func(x rpc.Want) bool {
		refillable, _ := stored.Has(x.Artifact)
		if w.blocked.IsZero() {
			return refillable && x.Priority == wantKept
		}
		return refillable && x.Priority <= wantGoal || !homedHere[x.Artifact] && x.Priority <= wantPrevious
	})
	if w.made && sameRest && reflect.DeepEqual(wants, w.wants.Wants) {
		return
	}
	w.made = true
	w.wants.Replicas = replicas
	w.wants.Index++
	w.wants.Wants, w.wants.Drafts, w.wants.Revoked = wants, drafts, revoked
	w.set = make(map[starling.Digest]bool, len(wants))
	for _, x := range wants {
		w.set[x.Artifact] = true
	}
	w.changed.Notify()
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

// digests returns the wanted artifacts, read only, and the list's version; false before the
// first update.
func (w *WantList) digests() (set map[starling.Digest]bool, index uint64, made bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.set, w.wants.Index, w.made
}

// After returns the list, whether it is another than the one with index, and what is closed at its next change.
func (w *WantList) After(index uint64) (wants rpc.Wants, news bool, changed <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.wants, w.made && w.wants.Index != index, w.changed.Next()
}

// UnderWay lists the deployments of all regions that have not ended.
func underWay(v raftfsm.View) []*starling.Deployment {
	var out []*starling.Deployment
	f := starling.DeploymentFilter{Active: true, Limit: 1000}
	for {
		page := v.Deployments(f)
		out = append(out, page...)
		if len(page) < f.Limit {
			return out
		}
		f.Before = page[len(page)-1].ID
	}
}
