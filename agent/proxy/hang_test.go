package proxy

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func doubtedPool(notBefore time.Time) (*pool, *backend) {
	p := newPool()
	p.route(Routes{Backends: []string{"a"}, Doubt: &Doubt{MaxSilence: 10 * time.Second, NotBefore: notBefore}})
	return p, p.backends[0]
}

func sendTo(p *pool) *failure {
	_, f := p.use(nil, func(*backend) error { return nil })
	return f
}

func TestSilentBackendLosesItsClients(t *testing.T) {
	for name, c := range map[string]struct{ idle, warmUp, answerAfter, want time.Duration }{
		"silent":         {want: 10 * time.Second},
		"idle before":    {idle: time.Hour, want: 10 * time.Second},
		"warming up":     {warmUp: 30 * time.Second, want: 30 * time.Second},
		"answers others": {answerAfter: 9 * time.Second, want: 19 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, b := doubtedPool(time.Now().Add(c.warmUp))
				time.Sleep(c.idle)
				began := time.Now()
				if f := sendTo(p); f != nil {
					t.Fatal(f)
				}
				if c.answerAfter > 0 {
					time.AfterFunc(c.answerAfter, func() {
						p.answered(b)
						if f := sendTo(p); f != nil {
							t.Error(f)
						}
					})
				}
				hung := p.awaitHang(t.Context(), b)
				if f := sendTo(p); !hung || f != errUnavailable || time.Since(began) != c.want {
					t.Errorf("after %s: hung is %v, and the next request gets %v", time.Since(began), hung, f)
				}
			})
		})
	}
}

func TestHungBackendGetsClientsAgain(t *testing.T) {
	for name, event := range map[string]func(*pool){
		"it answers":     func(p *pool) { p.answered(p.backends[0]) },
		"a check passes": func(p *pool) { p.route(Routes{Backends: []string{"a"}}) },
		"a new doubt": func(p *pool) {
			doubted := *p.routes
			p.route(Routes{Backends: []string{"a"}})
			p.route(doubted)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, b := doubtedPool(time.Time{})
				first := sendTo(p)
				p.release(b) // its client has left
				time.Sleep(time.Minute)
				second := sendTo(p)
				if event(p); first != nil || second != errUnavailable || sendTo(p) != nil {
					t.Errorf("requests got %v, %v and %v", first, second, sendTo(p))
				}
			})
		})
	}
}

func TestWaitStaysBoundedUnlessItsOwnBackendRecovers(t *testing.T) {
	for recovered, want := range map[string]bool{"a": false, "b": true} {
		synctest.Test(t, func(t *testing.T) {
			p, b := doubtedPool(time.Time{})
			time.AfterFunc(time.Second, func() { p.route(Routes{Backends: []string{recovered}}) })
			if f := sendTo(p); f != nil || p.awaitHang(t.Context(), b) != want {
				t.Errorf("after %s has recovered, want hung to be %v; the request got %v", recovered, want, f)
			}
		})
	}
}

func TestClientsOfAHungAppGet503(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		for _, frozen := range []bool{false, true} {
			t.Run(fmt.Sprintf("HTTP/2 %v, frozen %v", http2, frozen), func(t *testing.T) {
				app, _ := backendOf(t, func(http.ResponseWriter, *http.Request) { <-t.Context().Done() })
				if frozen {
					app = listen(t, func(c *net.TCPConn) { <-t.Context().Done(); c.Close() })
				}
				p := start(t)
				p.set(Routes{Protocol: starling.ProxyHTTP, Backends: []string{app}, Doubt: &Doubt{MaxSilence: 200 * time.Millisecond}})
				for range 2 {
					res, err := p.client(http2).Get("http://" + p.address)
					if err != nil {
						t.Fatal(err)
					}
					if res.Body.Close(); res.StatusCode != http.StatusServiceUnavailable {
						t.Errorf("got %s", res.Status)
					}
				}
			})
		}
	}
}

func TestResponsesEndTheSilence(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		t.Run(fmt.Sprint("HTTP/2 ", http2), func(t *testing.T) {
			app, _ := backendOf(t, echo("a"))
			var public *pool
			p := start(t, func(s *server) { public = s.public.pool })
			p.set(Routes{Protocol: starling.ProxyHTTP, Backends: []string{app}, Doubt: &Doubt{MaxSilence: time.Hour}})
			got := p.post(p.client(http2))
			public.mu.Lock()
			defer public.mu.Unlock()
			if s := &public.backends[0].silence; !strings.Contains(got, "a HTTP/") || s.asked || s.since.IsZero() {
				t.Errorf("got %q; asked is %v since %v", got, s.asked, s.since)
			}
		})
	}
}
