package httpapi

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// TestSecretsOfSourcesAreMasked has an app whose URL holds a password. Nobody reads it, builds
// get it, and a spec that is read, changed and sent back keeps it.
func TestSecretsOfSourcesAreMasked(t *testing.T) {
	const source = "https://deploy:hunter2@git.example/x?private_token=hunter2"
	b := newBackend("r1")
	srv := serve(t, Config{Services: servicesOf(b), Version: "test"})
	c, err := client.New(client.Config{Addr: srv.URL, HTTP: srv.Client()})
	if err != nil {
		t.Fatal(err)
	}
	app := starling.App{Name: "hello", Source: starling.SourceSpec{Git: source}, Build: &starling.BuildSpec{Command: []string{"make"}}}
	if _, err := c.ApplyApp(t.Context(), app, nil); err != nil {
		t.Fatal(err)
	}
	d, err := c.Submit(t.Context(), starling.Submission{App: "hello", SHA: sha})
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{
		"/v1/apps", "/v1/apps/hello", "/v1/deployments", "/v1/deployments/" + d.ID, "/v1/apps/hello/history",
		"/v1/apps/hello/releases", "/v1/deployments/" + d.ID + "/plan", "/v1/deployments/" + d.ID + "/provenance",
	} {
		if res, body := request(t, srv, "GET", path, ""); strings.Contains(body, "hunter2") || strings.Contains(body, "deploy:") {
			t.Errorf("%s %s tells a secret: %s", res.Status, path, body)
		}
	}
	shown, err := c.App(t.Context(), "hello")
	if err != nil {
		t.Fatal(err)
	}
	if shown.Source.Git != "https://***@git.example/x?private_token=***" {
		t.Errorf("shown: %s", shown.Source.Git)
	}
	shown.Source.Branch = "next"
	if _, err := c.ApplyApp(t.Context(), *shown, nil); err != nil {
		t.Fatal(err)
	}
	now, _ := b.App("hello")
	if now.Source.Git != source || now.Source.Branch != "next" {
		t.Errorf("kept: %+v", now.Source)
	}
	shown.Name = "other"
	if _, err := c.ApplyApp(t.Context(), *shown, nil); err == nil || !strings.Contains(err.Error(), "contains a masked secret") {
		t.Errorf("a mask became the password of another app: %v", err)
	}
}
