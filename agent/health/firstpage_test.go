package health

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestFirstPageIsRequestedByTheVisitorsHostName(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "shop.example" { // as Django does
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		w.WriteHeader(http.StatusInternalServerError)
	}))
	defer srv.Close()
	for host, passes := range map[string]bool{"": true, "shop.example": false} {
		c := Checker{Spec: starling.Health{TCP: srv.Listener.Addr().String(), Timeout: starling.Duration(time.Minute)}, FirstPage: true, PageHost: host}
		if err := c.Once(t.Context()); (err == nil) != passes {
			t.Errorf("host %q: %v", host, err)
		}
	}
}

func TestFirstPageFailsOnlyWhileItIsAServerError(t *testing.T) {
	const closes, hangs = -1, -2
	var status atomic.Int64
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch code := status.Load(); code {
		case closes:
			panic(http.ErrAbortHandler)
		case hangs:
			<-r.Context().Done()
		default:
			w.WriteHeader(int(code))
		}
	}))
	defer srv.Close()
	type step struct {
		status int64
		passes bool
	}
	for _, steps := range [][]step{
		{{302, true}}, {{401, true}}, {{404, true}}, {{501, true}}, {{closes, true}},
		{{500, false}, {503, false}, {200, true}, {500, true}},
		{{hangs, true}, {500, false}, {hangs, false}},
	} {
		c := Checker{Spec: starling.Health{TCP: srv.Listener.Addr().String()}, FirstPage: true}
		for i, s := range steps {
			status.Store(s.status)
			check, timeout := c.Once, time.Minute
			if s.status == hangs {
				check, timeout = c.checkFirstPage, 20*time.Millisecond
			}
			c.Spec.Timeout = starling.Duration(timeout)
			if err := check(t.Context()); (err == nil) != s.passes {
				t.Errorf("step %d of %v: %v", i, steps, err)
			}
		}
	}
}
