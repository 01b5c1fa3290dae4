package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/notify"
)

// TestTextsKeepTheirEnd holds every place that shortens what others say to its last line,
// which mostly is the answer.
func TestTextsKeepTheirEnd(t *testing.T) {
	const answer = "address already in use"
	long := "the release has ended: exit status 1; its last output:\n" + strings.Repeat("starting … still ü starting\n", 300) + "listen tcp :80: bind: " + answer
	failed := &starling.Deployment{ID: "d-1", App: "web", SHA: strings.Repeat("a", 40), Phase: starling.PhaseFailed, Reason: starling.Clip(long, starling.MaxReasonBytes)}
	failed.Spec.Source.Git = "https://git.example/acme/web"
	event := &starling.Event{Type: starling.EventDeploymentPhase, App: "web", Phase: starling.PhaseFailed}

	// told is what a sink's receiver hears of the failure.
	told := func(kind starling.SinkKind, template string) string {
		var heard string
		srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			b, err := io.ReadAll(r.Body)
			if err != nil {
				t.Error(err)
			}
			heard = string(b)
		}))
		defer srv.Close()
		m := notify.For(&starling.Sink{Kind: kind, Notices: starling.Notices()}, event, failed)
		p := notify.NewPoster(true, nil)
		defer p.Close()
		if err := p.Post(t.Context(), &notify.Target{Kind: kind, URL: srv.URL, Template: template}, m, time.Now()); err != nil {
			t.Error(err)
		}
		return heard
	}
	// answered is how a client shows an answer that is no problem document.
	answered := func(ask func(url string) error) string {
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, long, http.StatusBadGateway) }))
		defer srv.Close()
		err := ask(srv.URL)
		if err == nil {
			return ""
		}
		return err.Error()
	}

	for where, got := range map[string]string{
		"a reason":                failed.Reason,
		"a word against a source": func() string { d, _ := starling.Distrust{Node: "m1", Reason: long}.Plain(); return d.Reason }(),
		"a webhook":               told(starling.SinkWebhook, ""),
		"a chat message":          told(starling.SinkSlack, ""),
		"a commit status":         told(starling.SinkGitHub, `{"description": "{text}"}`),
		"a terminal":              strings.Join(view.Frame(&starling.DeploymentProgress{Deployment: "d-1", App: "web", Phase: starling.PhaseFailed, Reason: failed.Reason}, time.Now(), 80), "\n"),
		"a table": func() string {
			var out strings.Builder
			if err := console.PrintTable(&out, "REASON", func(row func(...any)) { row(failed.Reason) }); err != nil {
				t.Error(err)
			}
			return out.String()
		}(),
		"a changed field": func() string {
			var out strings.Builder
			if err := console.Write(&out, view.Style{}.Changes([]starling.FieldChange{{Field: "build.command", New: long}})); err != nil {
				t.Error(err)
			}
			return out.String()
		}(),
		"an answer to the command line": answered(func(url string) error {
			c, err := client.New(client.Config{Addr: url})
			if err == nil {
				_, err = c.Apps(t.Context())
			}
			return err
		}),
		"an answer between servers": answered(func(url string) error {
			c := &rpc.Client{HTTP: &http.Client{Transport: to(url)}}
			_, err := rpc.RoutePush.Call(t.Context(), c, rpc.PushRequest{})
			return err
		}),
	} {
		if !strings.Contains(got, answer) {
			t.Errorf("%s has lost the end: %q", where, got)
		}
	}
}

// to sends every request to one server.
type to string

func (s to) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Scheme, r.URL.Host = "http", strings.TrimPrefix(string(s), "http://")
	return http.DefaultTransport.RoundTrip(r)
}
