package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// anyToken takes every secret but "expired" for a token's ID, and PERSON/N for a session.
type anyToken struct{ *backend }

func (anyToken) Authenticate(secret string) (*starling.Token, error) {
	if secret == "expired" {
		return nil, starling.ErrForbidden
	}
	t := &starling.Token{ID: secret, Name: "ci", Role: starling.ACLOperator}
	if name, _, ok := strings.Cut(secret, "/"); ok {
		t.Person = &starling.Person{Name: name}
	}
	return t, nil
}

// limited is a server that is called without a network, from one address.
type limited struct {
	http.Handler
	t    *testing.T
	from string
}

func limitedTo(t *testing.T, r Rates) *limited {
	b := newBackend("r1")
	fixture(t, b)
	return &limited{New(Config{Services: servicesOf(anyToken{b}), ACLEnabled: true, Limiter: NewLimiter(r)}), t, "192.0.2.1:1"}
}

func (l *limited) record(req *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	req.RemoteAddr = l.from
	l.ServeHTTP(w, req)
	return w
}

func (l *limited) RoundTrip(req *http.Request) (*http.Response, error) {
	return l.record(req.Clone(req.Context())).Result(), nil
}

// gets wants n requests let in, and then one refused with that Retry-After, unless it is empty.
func (l *limited) gets(token, what string, n int, retryAfter string) {
	l.t.Helper()
	method, path, _ := strings.Cut(what, " ")
	for i := 0; i < n || i == n && retryAfter != ""; i++ {
		req := httptest.NewRequest(method, path, strings.NewReader(`{"app":"hello","sha":"`+sha+`"}`))
		req.Header.Set("Authorization", "Bearer "+token)
		req.Header.Set(HeaderForwarded, "1") // believed of servers only
		w := l.record(req)
		if refused := w.Code == http.StatusTooManyRequests; refused != (i == n) || refused && w.Header().Get("Retry-After") != retryAfter {
			l.t.Fatalf("%s by %s, number %d: %d %v %s", what, token, i+1, w.Code, w.Header(), w.Body)
		}
	}
}

func TestRatesAreEachCallersOwn(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const read, submit = "GET /v1/apps", "POST /v1/deployments"
		l := limitedTo(t, Rates{Reads: 0.5, Changes: 0.1, AddressChanges: 0.2, Burst: 3})
		l.gets("script", submit, 3, "10")
		l.gets("script", read, 3, "2")
		l.gets("script", "GET /healthz", 9, "")
		l.gets("script", "GET /v1/artifacts/chunks/"+starling.DigestOf(nil).String(), 9, "")
		l.gets("ann/1", submit, 2, "")
		l.gets("ann/2", submit, 1, "10")
		l.gets("third", submit, 0, "5") // the address has had that of two
		l.from = "[2001:db8::1]:1"
		l.gets("fourth", submit, 3, "10")

		began := time.Now()
		if l.gets("script", submit, 0, "10"); time.Since(began) != holdRefusal {
			t.Errorf("who did not wait was refused after %s", time.Since(began))
		}
		time.Sleep(10 * time.Second)
		l.gets("script", submit, 1, "")

		l.gets("expired", read, 3, "2")
		l.from = "[2001:db8::2]:1"
		l.gets("expired", read, 0, "2")
		l.gets("expired", "GET /v1/status/leader", 3, "2")
		l.gets("third", read, 3, "2")
	})
}

func TestRatesSpreadABurst(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l, began := limitedTo(t, DefaultRates()), time.Now()
		l.gets("script", "GET /v1/apps", unpacedRequests+200, "")
		l.gets("other", "GET /v1/apps", unpacedRequests, "")
		if took := time.Since(began); took != time.Second {
			t.Errorf("took %s, want a second for 200 at twice the rate", took)
		}
	})
}

func TestRatesServeABurstInTurn(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := &api{Limiter: NewLimiter(DefaultRates()), Patience: time.Minute}
		began := time.Now()
		for range unpacedRequests + 3 { // each takes a second
			leave, ok := a.throttle(route{method: http.MethodPost}, httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil))
			if !ok {
				t.Fatal("refused")
			}
			time.AfterFunc(time.Second, leave)
		}
		if took := time.Since(began); took < time.Second || took > 3*time.Second {
			t.Errorf("the last began after %s", took)
		}
	})
}

func TestRatesAreWaitedForByTheClient(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, err := client.New(client.Config{Token: "script", HTTP: &http.Client{Transport: limitedTo(t, Rates{Reads: 0.001, Changes: 0.1, Burst: 1})}})
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		for range 4 {
			if _, err := c.Submit(t.Context(), starling.Submission{App: "hello", SHA: sha}); err != nil {
				t.Fatal(err)
			}
		}
		all, err := c.Deployments(t.Context(), starling.DeploymentFilter{})
		if took := time.Since(began); err != nil || len(all) != 1+4 || took < 30*time.Second || took > 45*time.Second {
			t.Errorf("%d deployments after %s: %v", len(all), took, err)
		}
		if _, err := c.Apps(t.Context()); !errors.Is(err, starling.ErrUnavailable) || !strings.Contains(err.Error(), "0.001 reads per second") {
			t.Errorf("with too long a wait: %v", err)
		}
	})
}

func TestRatesBoundStreamsAndMemory(t *testing.T) {
	l, script := NewLimiter(DefaultRates()), counted{"token", "script"}
	var last admission
	for i := range DefaultRates().Open {
		if last, _ = l.enter(script, "", false); last.leave == nil {
			t.Fatalf("stream %d is refused", i)
		}
	}
	for i := range 2 * maxCallers {
		if _, e := l.enter(counted{"token", fmt.Sprint(i)}, "", false); e != nil {
			t.Fatal(e.detail)
		}
		if i%1000 == 0 {
			if _, e := l.enter(script, "", false); e == nil {
				t.Fatalf("one stream more, after %d other callers", i)
			}
		}
	}
	last.leave()
	if _, e := l.enter(script, "", false); e != nil || len(l.recent)+len(l.older) > maxCallers {
		t.Errorf("%d callers are remembered; refused: %v", len(l.recent)+len(l.older), e)
	}
}
