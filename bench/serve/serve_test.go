package serve

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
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
	measure := func(t *testing.T, method string, drain time.Duration, compare ...string) *ServeResult {
		c := ServeConfig{Bin: bin, Self: self, Clients: 4, Rounds: 1, Round: 200 * time.Millisecond, Switches: 2, Drain: drain, Switch: method}
		c.Compare = compare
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
	t.Run("haproxy", func(t *testing.T) {
		if _, err := exec.LookPath(proxyProgram(haproxy)); err != nil {
			t.Skip("haproxy is not installed")
		}
		res := measure(t, "proxy", time.Minute, haproxy)
		if res.HAProxy.Failed > 0 || res.HAProxyRatio <= 0 || res.HAProxyIdleMB <= 0 || len(res.CPU) != 2 {
			t.Fatalf("%+v, HAProxy: %+v", res, res.HAProxy)
		}
		own, rival := res.CPU[ownProxy], res.CPU[haproxy]
		if min(own.Kept.US, own.New.US, rival.Kept.US, rival.New.US) <= 0 {
			t.Errorf("Starling: %+v, HAProxy: %+v", own, rival)
		}
		if res.HAProxyCPUKeptRatio != own.Kept.US/rival.Kept.US || res.HAProxyCPUNewRatio != own.New.US/rival.New.US {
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

func TestPacedRequests(t *testing.T) {
	var arrived atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if arrived.Add(1); r.Method != http.MethodPost {
			w.WriteHeader(http.StatusMethodNotAllowed)
		}
	}))
	defer server.Close()
	at := server.Listener.Addr().String()
	clients := []*loadClient{newLoadClient(at, http.MethodPost, true)}
	if n, err := askPaced(t.Context(), clients, 20*pacedInterval); err != nil || n == 0 || int64(n) != arrived.Load() {
		t.Errorf("error %v, %d requests counted, %d arrived", err, n, arrived.Load())
	}
	clients[0] = newLoadClient(at, http.MethodGet, true)
	if _, err := askPaced(t.Context(), clients, time.Hour); err == nil {
		t.Error("a failed request was not reported")
	}
}

func TestRequestOnClosedConnectionFails(t *testing.T) {
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
	defer server.Close()
	at := server.Listener.Addr().String()
	a := newLoadClient(at, http.MethodPost, false)
	defer a.Close()
	if err := a.ask(); err != nil {
		t.Fatal(err)
	}
	server.CloseClientConnections()
	if err := a.ask(); err == nil || a.again != 1 || requests.Load() != 1 {
		t.Errorf("error %v, again %d, %d requests arrived", err, a.again, requests.Load())
	}
}

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == AnswerCommand { // the program that TestServe serves
		fmt.Fprintln(os.Stderr, Answer())
		os.Exit(1)
	}
	os.Exit(m.Run())
}
