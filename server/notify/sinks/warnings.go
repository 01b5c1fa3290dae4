package sinks

import (
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// warnAfterFailures is how many consecutive requests must fail for a warning.
const warnAfterFailures = 3

// eachQueue visits the leader's queues, by sink name.
func (s *Service) eachQueue(visit func(sink string, q *queue)) {
	t := s.leaderTerm()
	if t == nil {
		return
	}
	t.tellers.mu.Lock()
	defer t.tellers.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(t.tellers.all)) {
		tl := t.tellers.all[name]
		tl.mu.Lock()
		visit(name, &tl.queue)
		tl.mu.Unlock()
	}
}

// failingApps omits deleted apps.
func (s *Service) failingApps(q *queue) []string {
	v := s.replica.View()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(q.failing)), func(app string) bool { _, ok := v.App(app); return !ok })
}

// FailingApps counts the apps whose last notification failed, by sink. Only the leader knows them.
func (s *Service) FailingApps() map[string]int {
	out := map[string]int{}
	s.eachQueue(func(sink string, q *queue) { out[sink] = len(s.failingApps(q)) })
	return out
}

// Warnings names the sinks that fail, and the apps that a sink refuses. It omits URLs and response bodies, which only
// operators may read.
func (s *Service) Warnings() (out []starling.Warning) {
	s.eachQueue(func(sink string, q *queue) {
		apps := s.failingApps(q)
		down := len(apps) > 0 && q.retries.count >= warnAfterFailures && !q.retries.aboutApp()
		if down {
			out = append(out, starling.Warning{
				Kind: starling.WarningSink, Subject: sink, Text: fmt.Sprintf("notifications to sink %s fail: %s", sink, q.retries.text()),
				Hint: "check the receiver and the sink's secret; `starling notify list` shows the last error",
			})
		}
		for _, app := range apps {
			if f := q.failing[app]; f.count >= warnAfterFailures && (!down || f.aboutApp()) {
				out = append(out, starling.Warning{
					Kind: starling.WarningNotification, Subject: app, Text: fmt.Sprintf("sink %s does not accept notifications about app %s: %s", sink, app, f.text()),
					Hint: "`starling notify list` shows the last error; a git host's token needs access to the app's repository and branch",
				})
			}
		}
	})
	return out
}

func (f failure) text() string {
	if f.status == 0 {
		return "no response"
	}
	return fmt.Sprintf("%d %s", f.status, http.StatusText(f.status))
}
