package status

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestStatusSumsClosedRoutesOfAllRegions(t *testing.T) {
	region := starling.ReleaseTraffic{Deployment: "d1", Machines: 2, Recent: starling.TrafficCounts{Requests: 90, ClosedRoute: 9, Reopened: 2}}
	if got := summarizeReleases(raftfsm.New("us").View(), []starling.ReleaseTraffic{region, region}); got[0].ClosedRoute != 14 {
		t.Errorf("got %+v, want 14 requests to closed routes", got)
	}
}
