package raftfsm

import (
	"fmt"
	"slices"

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

// TypeTokenRevokeCopy is TypeTokenRevoke, also for this region's copy of another region's token. That region may have lost it.
const TypeTokenRevokeCopy Type = "token.revoke_copy"
