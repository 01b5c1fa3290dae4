package blame

import (
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestABriefReleaseKeepsItsPredecessorsCrashRate(t *testing.T) {
	type rate = starling.CrashRate
	hourly, brief := rate{Crashes: 24, Seconds: 86400}, rate{Seconds: 100}
	for name, c := range map[string]struct {
		releases []rate
		want     rate
	}{
		"brief":              {[]rate{hourly, brief, brief}, rate{Crashes: 24, Seconds: 86600}},
		"long enough":        {[]rate{hourly, {Seconds: 20000}}, rate{Seconds: 20000}},
		"ended a crash loop": {[]rate{{Crashes: 20, Seconds: 200}, brief}, brief},
		"rollback":           {[]rate{{Seconds: 900}, {Crashes: 1, Seconds: 300}, brief}, rate{Seconds: 1000}},
		"has its own rate":   {[]rate{{Seconds: 86400}, {Crashes: 2, Seconds: 100}}, rate{Crashes: 2, Seconds: 100}},
	} {
		var h History
		now := time.Unix(1e9, 0)
		for i, r := range append(c.releases, rate{}) {
			g := &starling.Goal{Deployment: fmt.Sprint("d", i), Artifact: starling.Digest{byte(i + 1)}, Previous: starling.Digest{byte(i)}}
			g.Deploy.Strategy.MaxFailed = starling.MaxFailedAuto
			h.Observe(Machine{Goal: g, Running: g, Up: true, RolledBack: name == "rollback" && i == 2}, now)
			for range r.Crashes {
				h.Crash(g, now)
			}
			now = now.Add(time.Duration(r.Seconds) * time.Second)
		}
		report := starling.MachineReport{State: starling.MachineHealthy}
		if h.Qualify(&report); report.Stability.Previous != c.want {
			t.Errorf("%s: got %+v, want %+v", name, report.Stability.Previous, c.want)
		}
	}
}
