package control

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// ConflictBoard holds what the last comparisons of inventories have shown about names with two homes.
type ConflictBoard struct {
	mu        sync.Mutex
	open      map[string][]conflict        // by the other home
	elsewhere map[string]map[string]uint64 // by region and app: the epoch in which it follows another home
}

type conflict struct {
	app     string
	epoch   uint64
	unheard []string // third regions that must answer first
}

func newConflictBoard() *ConflictBoard {
	return &ConflictBoard{open: map[string][]conflict{}, elsewhere: map[string]map[string]uint64{}}
}

// Compared records the conflicts with a region that no repair resolves now. unheard lists the third regions that did not answer.
func (b *ConflictBoard) Compared(v raftfsm.View, d *starling.Differences, unheard []string) {
	var open []conflict
	for _, a := range d.Apps {
		if v.NeedsChoice(a) || len(unheard) > 0 && v.LegacyRival(a) {
			open = append(open, conflict{a.App.Name, a.App.CurrentEpoch(), unheard})
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.open[d.Region] = open
}

// RecordInventory notes the apps homed here for which a region follows another home.
func (b *ConflictBoard) RecordInventory(v raftfsm.View, region string, inv *starling.Inventory) {
	epochs := map[string]uint64{}
	for name, theirs := range inv.Apps {
		if theirs.Home != v.Region() && v.HomeOf(name) == v.Region() {
			epochs[name] = theirs.Epoch
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.elsewhere[region] = epochs
}

// followsRival reports whether a region has another app under the deployment's name, and so never reports on it.
func (b *ConflictBoard) followsRival(region string, d *starling.Deployment) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.elsewhere[region][d.App] == d.CurrentEpoch()
}

// Warnings describes the open conflicts. addr is the HTTP address of a server of this region, if one is known.
func (b *ConflictBoard) Warnings(v raftfsm.View, addr string) (out []starling.Warning) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, other := range slices.Sorted(maps.Keys(b.open)) {
		for _, c := range b.open[other] {
			if a, ok := v.App(c.app); !ok || a.Home != v.Region() || a.CurrentEpoch() != c.epoch || v.RegionRemoved(other) {
				continue
			}
			hint := fmt.Sprintf("delete only one of them. To keep the app of %s, and delete that of %s with its secrets: `starling app delete %s --force --addr %s`",
				other, v.Region(), c.app, cmp.Or(addr, "SERVER"))
			if len(c.unheard) > 0 {
				hint = "delete nothing yet: first upgrade or reconnect " + strings.Join(c.unheard, ", ") + ", which may have an app of that name too"
			}
			out = append(out, starling.Warning{
				Kind: starling.WarningNameConflict, Subject: c.app,
				Text: fmt.Sprintf("app %s has two homes, %s and %s", c.app, v.Region(), other), Hint: hint,
			})
		}
	}
	return out
}
