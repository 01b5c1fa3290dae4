package proxy

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestOnlyAnUnansweredProbeShowsAHang(t *testing.T) {
	t.Parallel()
	var probes atomic.Int32
	var hangs atomic.Bool
	app := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		for probes.Add(1); hangs.Load() && r.Context().Err() == nil; {
			time.Sleep(10 * time.Millisecond)
		}
	}))
	defer app.Close()
	p := newPool()
	p.route(Routes{Protocol: starling.ProxyHTTP, Backends: []string{app.Listener.Addr().String()}})
	silence := &p.backends[0].unanswered
	waitInVain := func() {
		if f := sendTo(p); f != nil || silence.since.Load() == nil || p.probeSilent() || silence.probing.Load() {
			t.Fatalf("a request that was just sent: %v", f)
		}
		silence.since.Store(new(time.Now().Add(-probeAfter)))
	}

	waitInVain() // a long poll
	testenv.Until(t, time.Minute, "the probe is answered", func() bool { return !p.probeSilent() && silence.since.Load() == nil && !silence.probing.Load() })
	if probes.Load() != 1 {
		t.Fatalf("%d probes", probes.Load())
	}
	hangs.Store(true)
	waitInVain()
	testenv.Until(t, time.Minute, "the hang is found", p.probeSilent)
	hangs.Store(false)
	testenv.Until(t, time.Minute, "the recovery is found without visitors", func() bool { return !p.probeSilent() })
	if probes.Load() != 2 {
		t.Errorf("%d probes: the late response to the second did not count", probes.Load())
	}
}

func TestRequestsWaitAsLongAsTheRoutesSay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, began := newPool(), time.Now()
		time.AfterFunc(time.Second, func() { p.route(Routes{HoldLonger: time.Minute}) })
		if f := sendTo(p); f != errHoldTimeout || time.Since(began) != HoldTimeout+time.Minute {
			t.Errorf("%v after %s", f, time.Since(began))
		}
	})
}

func sendTo(p *pool) *failure {
	_, f := p.use(nil, func(*backend, *Routes) error { return nil })
	return f
}
