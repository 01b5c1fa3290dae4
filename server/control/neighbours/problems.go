package neighbours

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/bounds"
)

// Ailments lists the ailments of the other regions seen within RegionSeenWithin.
func (d *Directories) Ailments(now time.Time) []starling.Ailment {
	d.mu.Lock()
	defer d.mu.Unlock()
	var out []starling.Ailment
	for _, n := range d.regions {
		if now.Sub(n.seen) < bounds.RegionSeenWithin {
			out = append(out, n.directory.Ailments...)
		}
	}
	return out
}

// BlockingCaches lists a region's broken caches, if it has reported that none works.
func (d *Directories) BlockingCaches(region string) []starling.BrokenNode {
	d.mu.Lock()
	defer d.mu.Unlock()
	if n, ok := d.regions[region]; ok {
		return n.directory.BlockingCaches
	}
	return nil
}

// Warnings lists the warnings of the other regions seen within RegionSeenWithin, sorted by region.
func (d *Directories) Warnings(now time.Time) []starling.Warning {
	d.mu.Lock()
	defer d.mu.Unlock()
	var out []starling.Warning
	for _, name := range slices.Sorted(maps.Keys(d.regions)) {
		if n := d.regions[name]; now.Sub(n.seen) < bounds.RegionSeenWithin {
			out = append(out, n.directory.Warnings...)
			out = append(out, omissionWarnings(name, &n.directory)...)
		}
	}
	return out
}

// warningOmitted says that another region has more warnings or unhealthy apps than it sends.
const warningOmitted starling.WarningKind = "omitted"

func omissionWarnings(region string, dir *rpc.Directory) (out []starling.Warning) {
	add := func(n int, what string) {
		if n > 0 {
			out = append(out, starling.Warning{
				Kind: warningOmitted, Region: region, Subject: what, Text: fmt.Sprintf("%s that are not listed here: %d", what, n),
				Hint: "`starling status --full --region " + region + "` lists them",
			})
		}
	}
	add(dir.OmittedAilments, "unhealthy apps")
	add(dir.OmittedWarnings, "warnings")
	return out
}
