package httpapi

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestHealth(t *testing.T) {
	b := newBackend("r1")
	srv := serve(t, Config{Services: servicesOf(b), ACLEnabled: true})
	for path, want := range map[string]int{"/healthz": 200, "/readyz": 200, "/v1/status/leader": 200} {
		if res, _ := request(t, srv, "GET", path, ""); res.StatusCode != want {
			t.Errorf("%s: %s", path, res.Status)
		}
	}
	b.mu.Lock()
	b.leader = ""
	b.mu.Unlock()
	for path, want := range map[string]int{"/healthz": 200, "/readyz": 503, "/v1/status/leader": 200} {
		if res, _ := request(t, srv, "GET", path, ""); res.StatusCode != want {
			t.Errorf("%s without a leader: %s", path, res.Status)
		}
	}
}

func TestReadyAsksTheServer(t *testing.T) {
	why := fmt.Errorf("%w: the disk of server s1 is low", starling.ErrUnavailable)
	srv := serve(t, Config{Services: servicesOf(newBackend("r1")), Ready: func() error { return why }})
	if res, body := request(t, srv, "GET", "/readyz", ""); res.StatusCode != 503 || !strings.Contains(body, "the disk of server s1 is low") {
		t.Errorf("%s %q", res.Status, body)
	}
	if res, _ := request(t, srv, "GET", "/healthz", ""); res.StatusCode != 200 {
		t.Errorf("healthz: %s", res.Status)
	}
	why = nil
	if res, _ := request(t, srv, "GET", "/readyz", ""); res.StatusCode != 200 {
		t.Errorf("ready: %s", res.Status)
	}
}

func TestMetrics(t *testing.T) {
	metrics := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte("up 1\n")) })
	srv := serve(t, Config{Services: servicesOf(newBackend("r1")), Metrics: metrics})
	if res, body := request(t, srv, "GET", "/v1/metrics", ""); res.StatusCode != 200 || body != "up 1\n" {
		t.Errorf("%s %q", res.Status, body)
	}
}
