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
