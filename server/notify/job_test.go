package notify

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAFailedJobReachesTheSinksOfFailures(t *testing.T) {
	e := &starling.Event{Type: starling.EventJobFailed, App: "shop", Detail: "run 1 of job report failed"}
	failed := []starling.Notice{starling.Notice(starling.PhaseFailed)}
	for name, c := range map[string]struct {
		sink starling.Sink
		told bool
	}{
		"failed":          {starling.Sink{Kind: starling.SinkSlack, Notices: failed}, true},
		"unhealthy":       {starling.Sink{Kind: starling.SinkWebhook, Notices: []starling.Notice{starling.NoticeUnhealthy}}, true},
		"other notices":   {starling.Sink{Kind: starling.SinkWebhook, Notices: []starling.Notice{starling.NoticePaused}}, false},
		"other apps":      {starling.Sink{Kind: starling.SinkWebhook, Notices: failed, Apps: []string{"blog"}}, false},
		"commit statuses": {starling.Sink{Kind: starling.SinkGitHub, Notices: failed}, false},
	} {
		if m := ForJob(&c.sink, e); (m != nil) != c.told || c.told && (m.Type != "job.failed" || m.Text != "shop: run 1 of job report failed") {
			t.Errorf("%s: %+v", name, m)
		}
	}
}
