package neighbours

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/bounds"
)

func TestWarningsOfOtherRegionsAreBoundedAndForgotten(t *testing.T) {
	many := slices.Repeat([]starling.Warning{{Kind: starling.WarningExpiry, Region: "other", Text: strings.Repeat("x", 9999)}}, 1000)
	many = append(many, starling.Warning{Kind: starling.WarningCacheFull})
	d, now := NewDirectories(), time.Unix(1e9, 0)
	d.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: "eu", Warnings: many}}, now)
	got := d.Warnings(now)
	if len(got) != bounds.MaxToldWarnings+1 || got[bounds.MaxToldWarnings].Kind != starling.WarningCacheFull || got[0].Region != "eu" || len(got[0].Text) > 500 {
		t.Errorf("%.500v", got)
	}
	if got := d.Warnings(now.Add(bounds.RegionSeenWithin)); len(got) > 0 {
		t.Errorf("%d of a region that is silent", len(got))
	}
}

func TestAilmentsOfOtherRegionsCountForTenSeconds(t *testing.T) {
	d := told(rpc.Directory{Ailments: []starling.Ailment{{App: "web", Region: "other"}}})
	if got := d.Ailments(start.Add(10*time.Second - 1)); len(got) != 1 || got[0].App != "web" || got[0].Region != "eu" {
		t.Errorf("ailments: %+v", got)
	}
	if got := d.Ailments(start.Add(10 * time.Second)); len(got) > 0 {
		t.Errorf("ailments of a silent region: %+v", got)
	}
}

func TestOmissionsOfOtherRegionsAreWarnings(t *testing.T) {
	got := told(rpc.Directory{OmittedAilments: 7, OmittedWarnings: 9}).Warnings(start)
	if len(got) != 2 || got[0].Subject != "unhealthy apps" || !strings.Contains(got[0].Text, "7") || !strings.Contains(got[1].Text, "9") {
		t.Errorf("warnings: %+v", got)
	}
}

func TestBlockingCachesAreKeptByRegion(t *testing.T) {
	broken := []starling.BrokenNode{{Node: "c1", Fault: starling.FaultDiskFull}}
	d := told(rpc.Directory{BlockingCaches: broken})
	if eu, us := d.BlockingCaches("eu"), d.BlockingCaches("us"); !slices.Equal(eu, broken) || len(us) > 0 {
		t.Errorf("eu: %v, us: %v", eu, us)
	}
}
