package client

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestEveryServerUnderstandsTheWaitsOfAnApp(t *testing.T) {
	bodies := make(chan []byte, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		bodies <- body
		w.Header().Set("Content-Type", "application/json")
		if _, err := io.WriteString(w, "{}"); err != nil {
			t.Error(err)
		}
	}))
	defer server.Close()
	c, err := New(Config{Addr: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	const minute = starling.Duration(time.Minute)
	for _, traffic := range []starling.TrafficAnalysis{{Watch: minute}, {Watch: minute, Patience: minute}, {Watch: minute, Patience: 2 * minute, BriefWaits: true}, {}} {
		app := starling.App{Name: "web"}
		app.Deploy.Strategy.Traffic = traffic.WithDefaults()
		want := *app.Deploy.Strategy.Traffic
		for name, send := range map[string]func() error{
			"apply": func() error { _, err := c.ApplyApp(t.Context(), app, nil); return err },
			"check": func() error { return c.CheckApp(t.Context(), app) },
			"plan":  func() error { _, err := c.Plan(t.Context(), starling.PlanRequest{App: "web", Spec: &app}); return err },
		} {
			if err := send(); err != nil {
				t.Fatal(err)
			}
			var sent struct {
				Deploy starling.DeploySpec
				Spec   *starling.App
			}
			body := <-bodies
			if err := json.Unmarshal(body, &sent); err != nil {
				t.Fatal(err)
			}
			if sent.Spec != nil {
				sent.Deploy = sent.Spec.Deploy
			}
			got := sent.Deploy.Strategy.Traffic.WithDefaults()
			if strings.Contains(string(body), "brief_waits") || got.WaitsBriefly() != want.WaitsBriefly() || got.Patience != want.Patience || *app.Deploy.Strategy.Traffic != want {
				t.Errorf("%s of %+v sent %s", name, traffic, body)
			}
		}
	}
}
