package pushes_test

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// Two apps that want one port on a machine: the second is refused when it is submitted, by people and by pushes.
func TestPortOfAnotherAppIsRefused(t *testing.T) {
	b := servertest.OneRegion(t, 3)
	b.App("web", func(a *starling.App) { a.Deploy.Port, a.Deploy.Targets = 8080, "name in (m0, m1)" })
	term := b.Elect()
	art := b.Artifact("v1")
	b.Submit("d1", "web", art)
	b.RollOut(term, "d1", "m0", "m1")

	b.App("shop", func(a *starling.App) {
		a.Deploy.Ports, a.Deploy.Targets = map[string]int{"http": 8080, "admin": 0}, "name in (m1, m2)"
	})
	sub := starling.Submission{App: "shop", Artifact: art}
	if _, _, err := b.Server.Deploy.Submit(t.Context(), "ann", sub); !starling.IsInvalid(err) {
		t.Fatalf("it was accepted: %v", err)
	} else {
		servertest.Contains(t, err.Error(), "deploy.port", "port 8080 is used by app web on machine m1 in region us")
	}
	if _, err := b.Server.Pushes.DeployPush(t.Context(), "webhook:x", rpc.PushRequest{App: "shop", SHA: strings.Repeat("ab", 20)}); !starling.IsInvalid(err) {
		t.Errorf("a push was accepted: %v", err)
	}
	p, err := b.Server.Deploy.Plan(t.Context(), starling.PlanRequest{App: "shop", Artifact: art})
	if err != nil {
		t.Fatal(err)
	}
	servertest.Contains(t, strings.Join(p.Warnings, "; "), "port 8080 is used by app web on machine m1")

	for name, change := range map[string]func(*starling.App){
		"another machine": func(a *starling.App) { a.Deploy.Targets = "name == m2" },
		"another port":    func(a *starling.App) { a.Deploy.Ports = map[string]int{"http": 8081} },
	} {
		app, _ := b.Server.Replica.App("shop")
		spec := *app
		change(&spec)
		p, err := b.Server.Deploy.Plan(t.Context(), starling.PlanRequest{App: "shop", Artifact: art, Spec: &spec})
		if err != nil || strings.Contains(strings.Join(p.Warnings, "; "), "8080") {
			t.Errorf("%s: %v, %v", name, p, err)
		}
	}
	// The app that has the port goes on with it.
	if _, _, err := b.Server.Deploy.Submit(t.Context(), "ann", starling.Submission{App: "web", Artifact: b.Artifact("v2")}); err != nil {
		t.Error(err)
	}
}
