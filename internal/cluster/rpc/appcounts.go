package rpc

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// AppCount is an app's status in one region.
type AppCount struct {
	starling.AppRegion
	AilingSince time.Time `json:"ailing_since,omitzero"`
	Frozen      string    `json:"frozen,omitempty"` // the freeze that blocks its deployment; reported by its home region
	// Waits are those of deployment Next. Only the app's home reports them.
	Next  string          `json:"next,omitempty"`
	Waits []starling.Wait `json:"waits,omitempty"`
	// Inventory is nil if the region has no goal of the app.
	Inventory *RegionInventory `json:"inventory,omitempty"`
	// ReleaseTraffic has no totals. The server that asks derives AppRegion.Traffic from it.
	ReleaseTraffic []starling.ReleaseTraffic `json:"release_traffic,omitempty"`
}

// AppCountChanges has the counts that changed after the caller's index, or all counts if the caller named another log.
type AppCountChanges struct {
	Log   string              `json:"log"`
	Index uint64              `json:"index"`
	Apps  map[string]AppCount `json:"apps,omitempty"`
}

// RegionInventory says what a region's machines run of one app.
type RegionInventory struct {
	Generation      starling.Generation `json:"generation"` // of the region's goal
	Groups          []RunGroup          `json:"groups,omitempty"`
	AbsentSince     time.Time           `json:"absent_since,omitzero"`     // of the machine that has been absent longest
	UnreportedSince time.Time           `json:"unreported_since,omitzero"` // since when the release of some live machine is unknown
	// UndoneLike maps deployments of Groups that a restore has removed to the wanted one, if their settings are equal.
	UndoneLike map[string]string `json:"undone_like,omitempty"`
}

// Total counts the machines that should run the app, or may do so.
func (c *AppCount) Total() (n int) {
	if c.Inventory == nil {
		return c.Machines + c.Absent
	}
	for i := range c.Inventory.Groups {
		n += c.Inventory.Groups[i].Machines
	}
	return n
}
