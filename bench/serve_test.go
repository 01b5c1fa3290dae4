package bench

import (
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// The whole scenario, small.
func TestServe(t *testing.T) {
	testenv.Slow(t)
	bin := testenv.Starling(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	measure := func(t *testing.T, method string, drain time.Duration) *ServeResult {
		c := ServeConfig{Bin: bin, Self: self, Clients: 4, Rounds: 1, Round: 200 * time.Millisecond, Switches: 2, Drain: drain, Switch: method}
		res, err := c.Run(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for name, s := range map[string]Served{"direct": res.Direct, "app": res.App, "switching": res.Switching} {
			if s.Requests == 0 || s.PerS <= 0 || s.MS.P50 <= 0 || s.Failed > 0 && name != "switching" {
				t.Errorf("%s: %+v", name, s)
			}
		}
		if res.ThroughputRatio <= 0 || res.P99Ratio <= 0 || res.SwitchS <= 0 {
			t.Errorf("%+v", res)
		}
		return res
	}
	t.Run("proxy", func(t *testing.T) {
		const drain = time.Minute
		if res := measure(t, "proxy", drain); res.Switching.Failed > 0 || res.SwitchS >= drain.Seconds()/2 || res.ProxyIdleMB <= 0 {
			t.Errorf("%+v", res)
		}
	})
	// The program exits on its signal, which breaks kept connections. New ones fail only without root.
	t.Run("unset", func(t *testing.T) {
		if s := measure(t, "", time.Second).Switching; s.Again == 0 || s.Failed < s.Again || s.Failed > s.Again && os.Geteuid() == 0 {
			t.Errorf("%+v", s)
		}
	})
}

func TestRequestOnClosedConnectionFails(t *testing.T) {
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
	defer server.Close()
	at := server.Listener.Addr().String()
	a := loadClient{at: at, request: requestText(http.MethodPost, at)}
	defer a.close()
	if err := a.ask(); err != nil {
		t.Fatal(err)
	}
	server.CloseClientConnections()
	if err := a.ask(); err == nil || a.again != 1 || requests.Load() != 1 {
		t.Errorf("error %v, again %d, %d requests arrived", err, a.again, requests.Load())
	}
}
