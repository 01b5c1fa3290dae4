package traffic

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestOneMachinesErrorsLeaveTheOthersUnaffected(t *testing.T) {
	sources := map[string]*starling.TrafficReport{}
	for name, errors := range map[string]int64{"hung": 100, "at the limit": 1, "well": 0} {
		sources[name] = &starling.TrafficReport{Releases: []starling.ReleaseTraffic{{Deployment: "d1", Machines: 1, Recent: counts{Requests: 100, Errors: errors}}}}
	}
	cell := new(Merger).Merge(sources, "d1", time.Unix(1, 0))
	region := new(Merger).Merge(map[string]*starling.TrafficReport{"a": cell, "b": cell}, "d1", time.Unix(1, 0))
	if got := region.Of("d1"); got.Machines != 6 || got.Unaffected != 2 {
		t.Errorf("%+v", got)
	}
}
