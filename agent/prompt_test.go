package agent

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAnAppThatFlapsIsReportedAtABoundedRate(t *testing.T) {
	withReporter(t, func(r *reporter, s *scribe) {
		for range 500 {
			for _, state := range []starling.MachineState{starling.MachineActivating, starling.MachineHealthy} {
				r.put(report(state, 1))
				time.Sleep(time.Millisecond)
			}
		}
		if posts, _, _ := s.take(); len(posts) < 9 || len(posts) > 11 {
			t.Errorf("%d posts in a second", len(posts))
		}
	})
}
