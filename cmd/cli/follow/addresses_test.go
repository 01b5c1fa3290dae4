package follow

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync/atomic"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestFirstPageErrorsAreReported(t *testing.T) {
	for status, want := range map[int]bool{200: false, 302: false, 401: false, 404: true, 500: true} {
		var requests atomic.Int32
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			w.Header().Set("Location", "/login")
			w.WriteHeader(status)
		}))
		t.Cleanup(srv.Close)
		d, endpoints := deployedAt(srv)
		if text := firstPageWarning(t.Context(), d, endpoints); (text != "") != want || requests.Load() != 1 {
			t.Errorf("status %d: %q after %d requests", status, text, requests.Load())
		}
	}
}

func TestFirstPageIsRequestedByTheAppsHostName(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "shop.example" {
			w.WriteHeader(http.StatusBadRequest)
		}
	}))
	defer srv.Close()
	d, endpoints := deployedAt(srv)
	d.Spec.Deploy.Hosts = []string{"shop.example", "www.shop.example"}
	if got := firstPageWarning(t.Context(), d, endpoints); got != "" {
		t.Error(got)
	}
}

func TestFirstPageOfAGRPCServerIsNoError(t *testing.T) {
	for overHTTP2, want := range map[int]bool{http.StatusUnsupportedMediaType: false, http.StatusBadGateway: true} {
		srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(map[int]int{1: http.StatusBadGateway, 2: overHTTP2}[r.ProtoMajor])
		}))
		srv.Config.Protocols = new(http.Protocols)
		srv.Config.Protocols.SetHTTP1(true)
		srv.Config.Protocols.SetUnencryptedHTTP2(true)
		srv.Start()
		t.Cleanup(srv.Close)
		d, endpoints := deployedAt(srv)
		d.Spec.Deploy.Strategy.Traffic = &starling.TrafficAnalysis{}
		if text := firstPageWarning(t.Context(), d, endpoints); (text != "") != want {
			t.Errorf("status %d over HTTP/2: %q", overHTTP2, text)
		}
	}
}

func deployedAt(srv *httptest.Server) (*starling.Deployment, []starling.Endpoint) {
	addr := netip.MustParseAddrPort(srv.Listener.Addr().String())
	endpoints := []starling.Endpoint{{Address: addr.Addr().String(), Port: int(addr.Port()), Health: starling.EndpointHealthy}}
	d := &starling.Deployment{Spec: starling.App{Deploy: starling.DeploySpec{
		Run: []string{"./web"}, Switch: starling.SwitchProxy, Proxy: &starling.Proxy{Protocol: starling.ProxyHTTP}, Health: &starling.Health{TCP: "127.0.0.1:$PORT"},
	}}}
	return d, endpoints
}

func TestAHealthRouteDoesNotHideServerErrors(t *testing.T) {
	for status, want := range map[int]bool{404: false, 500: true} {
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		t.Cleanup(srv.Close)
		d, endpoints := deployedAt(srv)
		spec := &d.Spec.Deploy
		spec.Strategy.Traffic, spec.Proxy, spec.Health = &starling.TrafficAnalysis{}, nil, &starling.Health{HTTP: "http://127.0.0.1:$PORT/healthz"}
		if text := firstPageWarning(t.Context(), d, endpoints); text != "" {
			t.Errorf("behind the proxy, traffic analysis judges the pages: %q", text)
		}
		spec.Switch = starling.SwitchStopFirst
		if text := firstPageWarning(t.Context(), d, endpoints); (text != "") != want {
			t.Errorf("status %d: %q", status, text)
		}
	}
}
