package raftfsm

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// LevelRegionRemoval is the level needed to remove a region.
const LevelRegionRemoval = 6

// TypeRegionRemove removes a region that is gone.
const TypeRegionRemove Type = "region.remove"

// RegionRemove marks a region as removed, and revokes the tokens that it created, which nobody could revoke otherwise.
// The record stays, because takeover epochs depend on a region's position among all known ones. See RegionUpsert.Introduced.
type RegionRemove struct {
	Name string `json:"name"`
}

func (t *tx) regionRemove(p *RegionRemove) (Result, error) {
	old := get[Region](t.reader, tableRegions, byID, strKey(p.Name))
	if old == nil {
		return Result{}, fmt.Errorf("region %.80q: %w", p.Name, starling.ErrNotFound)
	}
	if p.Name == t.region {
		return Result{}, fmt.Errorf("%w: %s is this region: run the command in another one", starling.ErrConflict, p.Name)
	}
	for a := range scan[starling.App](t.reader, tableApps, byID, nil) {
		if a.rec.Home == p.Name && !a.rec.Deleted {
			return Result{}, fmt.Errorf("%w: region %s is the home of app %s: run `starling region takeover %[2]s` first", starling.ErrConflict, p.Name, a.rec.Name)
		}
	}
	for _, k := range collect(scan[starling.Token](t.reader, tableTokens, byID, nil)) {
		if k.rec.Region == p.Name && !k.rec.Revoked {
			revoked := *k.rec
			revoked.Revoked = true
			t.putToken(k, &revoked)
		}
	}
	put(t, tableRegions, old, &row[Region]{rec: &Region{Name: p.Name, Removed: true}})
	return Result{}, nil
}

// RemovedRegions lists the regions that were removed and have not returned.
func (v View) RemovedRegions() (names []string) {
	for _, r := range slices.DeleteFunc(v.Regions(), func(r Region) bool { return !r.Removed }) {
		names = append(names, r.Name)
	}
	return names
}

// maxRefoundSteps keeps indexes below 2^53, which JavaScript can represent.
const maxRefoundSteps = 1 << 19

// Refound returns the state with which new servers continue from a backup after all earlier ones are lost.
// Those stop if they return. The index grows with the backup's age, so that machines also follow a second restore of it.
func (b Backup) Refound(at time.Time, actor string) (View, []starling.RestoreChange, error) {
	empty := New(b.region).View()
	age := uint64(min(max(0, at.Sub(b.meta.Clock)/time.Minute), maxRefoundSteps))
	empty.meta.Recovered, empty.meta.Index = b.meta.Recovered+1, b.meta.Index+age*IndexStep
	next, changes, err := empty.Restore(b, at, actor)
	if err != nil {
		return View{}, nil, err
	}
	next, err = next.WithTrailOf(New(b.region).View(), starling.AuditEntry{At: at, Action: "region.restore", Actor: actor})
	return next, changes, err
}

// EmptyAfter returns the state with which a removed region is founded again. index is the last one that another region saw of it.
func EmptyAfter(region string, index uint64, at time.Time) (View, error) {
	earlier := New(region).View()
	earlier.meta.Index = index
	return earlier.Recovered(at, "cluster join")
}
