package neighbours

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/bounds"
)

func TestLinksOfOtherRegionsAreBounded(t *testing.T) {
	links := []starling.RegionLink{{From: "not a name"}, {From: "us", To: "ap", RTTMS: -1, Loss: 7, BytesPerSecond: math.MaxInt64, Bytes: -1, Connections: -1}}
	for i := range 1000 {
		links = append(links, starling.RegionLink{From: fmt.Sprint("r", i)})
	}
	d, now := NewDirectories(), time.Unix(1, 0)
	d.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: "eu", Links: links}}, now)
	want := starling.RegionLink{From: "us", To: "eu", Loss: 1, BytesPerSecond: bounds.MaxLinkBytesPerSecond}
	if st, _ := d.Status("eu", now); len(st.Links) != bounds.MaxLinksPerRegion-1 || st.Links[0] != want {
		t.Errorf("got %+v", st.Links)
	}
	if st, _ := d.Status("eu", now.Add(bounds.RegionSeenWithin)); len(st.Links) > 0 {
		t.Errorf("a silent region still has %d links", len(st.Links))
	}
}
