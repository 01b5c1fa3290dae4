package raftfsm

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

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
	t.count(p.Name, func(h *home) { h.Removal = RegionRemoval{Floor: h.Floor, At: t.now} })
	put(t, tableRegions, old, &row[Region]{rec: &Region{Name: p.Name, Removed: true}})
	return Result{}, nil
}

// RegionRemoval distinguishes a removed region from a later one of the same name, which starts at a higher floor.
type RegionRemoval struct {
	Floor uint64    `json:"floor,omitempty"` // see View.RestoredAt
	At    time.Time `json:"at"`
}

// RegionRemoval returns the last removal of another region, if there was one.
func (v View) RegionRemoval(name string) (RegionRemoval, bool) {
	h, ok := find(get[home](v.reader, tableHomes, byID, strKey(name)))
	if !ok {
		return RegionRemoval{}, false
	}
	return h.Removal, !h.Removal.At.IsZero()
}

// RestoredAt returns the index at which this region was last restored or founded again, or 0.
func (v View) RestoredAt() uint64 { return v.meta.Floor }

// RemovedBy reports whether a removal that another region recorded applies to this state. It does not apply to
// servers that started empty later, and have yet to receive or restore a snapshot.
func (v View) RemovedBy(r RegionRemoval) bool {
	return !r.At.IsZero() && v.meta.Floor <= r.Floor && !v.beganAfter(r.At)
}

// RegionRemoved reports whether a region was removed and has not been founded again.
func (v View) RegionRemoved(name string) bool {
	r, ok := find(get[Region](v.reader, tableRegions, byID, strKey(name)))
	return ok && r.Removed
}

// RemovedRegions lists the regions that were removed and have not returned.
func (v View) RemovedRegions() (names []string) {
	for _, r := range slices.DeleteFunc(v.Regions(), func(r Region) bool { return !r.Removed }) {
		names = append(names, r.Name)
	}
	return names
}
