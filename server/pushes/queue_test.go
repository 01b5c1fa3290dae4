package pushes_test

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestPushThatMayBeUnrelatedKeepsAQueuedHotfix(t *testing.T) {
	p := newPusher(t, func(a *starling.App) {
		a.Source.Paths, a.Deploy.Strategy.Queue = &[]string{"web"}, starling.QueueLatest
	})
	first := p.deploys("first", 1, 2)
	if p.deploys("second", 2, 3); p.Deployment(first.ID).SupersededBy == "" {
		t.Error("a push did not supersede the previous push")
	}
	hotfix, _, err := p.Server.Deploy.Submit(t.Context(), "operator", starling.Submission{App: "web", SHA: commit(9)})
	if err != nil {
		t.Fatal(err)
	}
	if p.deploys("third", 3, 4); p.Deployment(hotfix.ID).Phase != starling.PhaseQueued {
		t.Errorf("the hotfix: %s", p.Deployment(hotfix.ID).Reason)
	}
}
