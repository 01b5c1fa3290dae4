package deploy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// A key stands for what it came with first: the same is answered with that deployment, and
// anything else is refused, not answered with a deployment of something else.
func TestAnIdempotencyKeyStandsForItsContent(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	b.Elect()
	b.App("web", nil)
	b.App("api", nil)
	one, two := strings.Repeat("1", 40), strings.Repeat("2", 40)
	art, other := b.Artifact("v1"), b.Artifact("v2")
	first := map[string]*starling.Deployment{}
	for key, sub := range map[string]starling.Submission{"commit": {App: "web", SHA: one}, "artifact": {App: "web", Artifact: art}} {
		sub.IdempotencyKey = key
		d, created, err := b.Server.Deploy.Submit(t.Context(), "ann", sub)
		if err != nil || !created {
			t.Fatalf("%s: %v, %v", key, created, err)
		}
		first[key] = d
	}
	for what, tc := range map[string]struct {
		key  string
		sub  starling.Submission
		same bool
	}{
		"the same commit":                 {"commit", starling.Submission{App: "web", SHA: one}, true},
		"the same, more urgently":         {"commit", starling.Submission{App: "web", SHA: one, Priority: 50}, true},
		"the same artifact":               {"artifact", starling.Submission{App: "web", Artifact: art}, true},
		"another commit":                  {"commit", starling.Submission{App: "web", SHA: two}, false},
		"an artifact for a commit":        {"commit", starling.Submission{App: "web", Artifact: art}, false},
		"another artifact":                {"artifact", starling.Submission{App: "web", Artifact: other}, false},
		"a commit for an artifact":        {"artifact", starling.Submission{App: "web", SHA: one}, false},
		"another app":                     {"commit", starling.Submission{App: "api", SHA: one}, false},
		"the same, in spite of a freeze":  {"commit", starling.Submission{App: "web", SHA: one, IgnoreFreeze: true}, false},
		"another app, with that artifact": {"artifact", starling.Submission{App: "api", Artifact: art}, false},
	} {
		tc.sub.IdempotencyKey = tc.key
		d, created, err := b.Server.Deploy.Submit(t.Context(), "ann", tc.sub)
		if want := first[tc.key].ID; created || tc.same && (err != nil || d.ID != want) || !tc.same && !servertest.ReusedKeyOf(err, want) {
			t.Errorf("%s: %+v, created %v, %v", what, d, created, err)
		}
	}
	if _, _, err := b.Server.Deploy.Rollback(t.Context(), "ann", "web", starling.RollbackOptions{}, "commit", starling.Origin{}); !servertest.ReusedKeyOf(err, first["commit"].ID) {
		t.Errorf("a rollback: %v", err)
	}
	if n := len(b.FSM.View().Deployments(starling.DeploymentFilter{Limit: 10})); n != 2 {
		t.Errorf("%d deployments", n)
	}
}

func TestAnIdempotencyKeyStandsForARollbacksTarget(t *testing.T) {
	b := servertest.OneRegion(t, 1)
	term := b.Elect()
	b.App("web", nil)
	var releases []uint64
	for _, v := range []string{"v1", "v2", "v3"} {
		art := b.Artifact(v)
		b.Submit(v, "web", art)
		b.Look(term)
		b.Place(term, art)
		if !b.Run(term, 20*time.Second, time.Second, func() bool {
			state := starling.MachineStaged
			if b.Deployment(v).Phase == starling.PhaseRollingOut {
				state = starling.MachineHealthy
			}
			b.Report(term, "web", state, "m0")
			return b.Deployment(v).Phase == starling.PhaseSucceeded
		}) {
			t.Fatalf("%+v", b.Deployment(v))
		}
		releases = append(releases, b.Deployment(v).Generation.Sequence)
	}
	d, created, err := b.Server.Deploy.Rollback(t.Context(), "ann", "web", starling.RollbackOptions{To: releases[0]}, "k", starling.Origin{})
	if err != nil || !created || d.RollbackOf != "v1" {
		t.Fatalf("%+v, %v", d, err)
	}
	if again, created, err := b.Server.Deploy.Rollback(t.Context(), "ann", "web", starling.RollbackOptions{To: releases[0]}, "k", starling.Origin{}); err != nil || created || again.ID != d.ID {
		t.Errorf("the same again: %+v, created %v, %v", again, created, err)
	}
	if _, _, err := b.Server.Deploy.Rollback(t.Context(), "ann", "web", starling.RollbackOptions{To: releases[1]}, "k", starling.Origin{}); !servertest.ReusedKeyOf(err, d.ID) || !strings.Contains(err.Error(), "release") {
		t.Errorf("another release: %v", err)
	}
	if _, _, err := b.Server.Deploy.Submit(t.Context(), "ann", starling.Submission{App: "web", Artifact: d.Artifact, IdempotencyKey: "k"}); !servertest.ReusedKeyOf(err, d.ID) {
		t.Errorf("a deployment of the same artifact: %v", err)
	}
}
