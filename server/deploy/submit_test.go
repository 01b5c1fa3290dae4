package deploy_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestSubmit(t *testing.T) { bubble.Test(t, testSubmit) }

func testSubmit(t *testing.T) {
	b := servertest.NewBench(t, "us", func(c *server.Config) { c.Regions = map[string][]string{"eu": {"eu1:7471"}, "us": {"self:1"}} })
	b.App("web", nil)
	b.App("prebuilt", func(a *starling.App) { a.Build = nil })
	art := b.Artifact("v1")
	b.Elect()
	ctx := t.Context()
	sha := strings.Repeat("ab", 20)
	d, created, err := b.Server.Deploy.Submit(ctx, "ann", starling.Submission{App: "web", SHA: sha, IdempotencyKey: "k"})
	if err != nil || !created || d.Actor != "ann" || !strings.HasPrefix(d.ID, "d-") || len(d.ID) != 14 {
		t.Fatalf("%+v, %t, %v", d, created, err)
	}
	if len(d.Regions) != 2 || d.Regions[0].Name != "eu" || d.Regions[1].Name != "us" {
		t.Errorf("regions %+v", d.Regions)
	}
	again, created, err := b.Server.Deploy.Submit(ctx, "ann", starling.Submission{App: "web", SHA: sha, IdempotencyKey: "k"})
	if err != nil || created || again.ID != d.ID {
		t.Errorf("a retry: %+v, %t, %v", again, created, err)
	}
	for _, bad := range []starling.Submission{
		{App: "web"}, {App: "web", SHA: "main"}, {App: "web", SHA: sha, Artifact: art}, {App: "prebuilt", SHA: sha},
		{App: "WEB", SHA: sha}, {App: "web", SHA: sha, Priority: 101}, {App: "web", SHA: sha, IdempotencyKey: strings.Repeat("k", 129)},
	} {
		if _, _, err := b.Server.Deploy.Submit(ctx, "ann", bad); !starling.IsInvalid(err) {
			t.Errorf("%+v: %v", bad, err)
		}
	}
	if _, _, err := b.Server.Deploy.Submit(ctx, "ann", starling.Submission{App: "nope", SHA: sha}); !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("unknown app: %v", err)
	}
	if _, _, err := b.Server.Deploy.Rollback(ctx, "ann", "web", starling.RollbackOptions{}, "", starling.Origin{}); !errors.Is(err, starling.ErrConflict) {
		t.Errorf("rollback without a release: %v", err)
	}
}

func TestSubmitWaitsForTheArtifactOfAnotherRegion(t *testing.T) {
	b := servertest.NewBench(t, "us", nil)
	b.App("web", nil)
	b.Elect()
	art := starling.DigestOf([]byte("pushed in eu"))
	go func() {
		time.Sleep(20 * time.Millisecond) // any time within artifactWait will do
		cmd, _ := raftfsm.NewCommand(raftfsm.TypeMirror, b.Clock.Now(), "", raftfsm.Mirror{Batch: starling.Mirror{
			Home: "eu", Index: 5, Artifacts: []*starling.Artifact{{Digest: art, Region: "eu", CreatedAt: b.Clock.Now()}},
		}})
		_, _ = b.Raft.Propose(context.Background(), cmd)
	}()
	d, _, err := b.Server.Deploy.Submit(t.Context(), "ann", starling.Submission{App: "web", Artifact: art})
	if err != nil || d.Artifact != art {
		t.Fatal(d, err)
	}
}

func TestApplyApp(t *testing.T) {
	b := servertest.NewBench(t, "us", nil)
	b.Elect()
	app := starling.App{Name: "web"}
	app.SetDefaults()
	a, err := b.Server.Deploy.ApplyApp(t.Context(), "ann", app, nil)
	if err != nil || a.Home != "us" || a.Revision == 0 {
		t.Fatal(a, err)
	}
	zero := uint64(0)
	if _, err := b.Server.Deploy.ApplyApp(t.Context(), "ann", app, &zero); !errors.Is(err, starling.ErrConflict) {
		t.Errorf("with an old revision: %v", err)
	}
	app.Home = "eu"
	if _, err := b.Server.Deploy.ApplyApp(t.Context(), "ann", app, nil); !errors.Is(err, starling.ErrConflict) {
		t.Errorf("with another home: %v", err)
	}
	if got := b.Server.Replica.Apps(); len(got) != 1 || len(b.Server.Replica.Releases("web")) != 0 {
		t.Errorf("apps %+v", got)
	}
}
