package pushes_test

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestStoredAppsThatApplyRefusesAreDeployed(t *testing.T) {
	b := servertest.NewBench(t, "us", func(c *server.Config) { c.SealKeys = servertest.SealedWith("k") })
	t.Cleanup(b.Server.Replica.Poster.Close)
	b.Elect()
	app := *b.App("web", func(a *starling.App) {
		a.Source = starling.SourceSpec{Git: "http://git.example/web", Branch: "refs/heads/main"}
		a.Deploy.Health = &starling.Health{Exec: []string{"true"}, HealthyAfter: starling.Duration(time.Hour)}
		a.Deploy.Strategy.Freeze = []starling.Freeze{{Name: "day", Days: []string{"sun"}, From: "09:00", To: "09:00"}}
	})
	if err := app.ValidateStored(); err != nil || app.Admit() == nil {
		t.Fatalf("as stored: %v; as applied: %v", err, app.Admit())
	}
	if _, _, err := b.Server.Deploy.Submit(t.Context(), "ann", starling.Submission{App: "web", SHA: strings.Repeat("a", 40)}); err != nil {
		t.Error(err)
	}
	hook, err := b.Server.Pushes.CreateWebhook(t.Context(), "ann", starling.NewWebhook{Name: "all", Kind: starling.WebhookGeneric})
	if err != nil {
		t.Fatal(err)
	}
	if out, err := pushTo(t.Context(), b.Server, b.Clock.Now(), hook, "1", app.Source.Git, "refs/heads/main", strings.Repeat("b", 40)); err != nil || len(out.Deployments) != 1 {
		t.Errorf("a push: %+v, %v", out, err)
	}
}
