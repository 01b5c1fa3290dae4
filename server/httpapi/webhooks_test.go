package httpapi

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWebhooks(t *testing.T) {
	b := newBackend("r1")
	fixture(t, b)
	srv := serve(t, Config{Services: servicesOf(b)})
	res, body := request(t, srv, "POST", "/v1/webhooks", `{"name":"push","kind":"gitlab"}`)
	if res.StatusCode != 201 || !strings.Contains(body, `"secret":"secret of push"`) || !strings.Contains(body, `"/v1/hooks/push"`) || res.Header.Get("Cache-Control") != "no-store" {
		t.Fatalf("create: %s %s", res.Status, body)
	}
	if _, body := request(t, srv, "GET", "/v1/webhooks", ""); !strings.Contains(body, `"push"`) || strings.Contains(body, "sealed") || strings.Contains(body, "secret") || strings.Contains(body, "c2VhbGVk") {
		t.Errorf("list: %s", body)
	}
	for body, field := range map[string]string{
		`{"kind":"github"}`: "name", `{"name":"x","kind":"svn"}`: "kind", `{"name":"x","kind":"github","secret":"short"}`: "secret",
		`{"name":"x","kind":"github","apps":["A"]}`: "apps",
	} {
		res, answer := request(t, srv, "POST", "/v1/webhooks", body)
		if p := problemIn(t, res, answer); p.Pointer != "#/"+field || p.Hint == "" {
			t.Errorf("%s: %s", body, answer)
		}
	}

	res, body = request(t, srv, "POST", "/v1/hooks/push", "x", "X-Gitlab-Token", "good")
	if res.StatusCode != 200 || !strings.Contains(body, `"created":true`) {
		t.Errorf("a push: %s %s", res.Status, body)
	}
	if _, body := request(t, srv, "POST", "/v1/hooks/push", "x", "X-Gitlab-Token", "good"); !strings.Contains(body, `"created":false`) {
		t.Errorf("the same again: %s", body)
	}
	for name, tc := range map[string]struct {
		path, token, body string
		status            int
	}{
		"nobody":      {"/v1/hooks/push", "", "x", 403},
		"no webhook":  {"/v1/hooks/none", "good", "x", 404},
		"no push":     {"/v1/hooks/push", "good", "", 400},
		"a large one": {"/v1/hooks/push", "good", strings.Repeat("x", starling.MaxPushBodyBytes+1), 413},
	} {
		res, body := request(t, srv, "POST", tc.path, tc.body, "X-Gitlab-Token", tc.token)
		p := problemIn(t, res, body)
		if p.Status != tc.status || p.Hint == "" || tc.status == 403 && !strings.Contains(p.Hint, "secret") || tc.status == 400 && p.Pointer != "#/ref" {
			t.Errorf("%s: %s", name, body)
		}
	}
	if res, _ := request(t, srv, "DELETE", "/v1/webhooks/push", ""); res.StatusCode != 204 {
		t.Errorf("delete: %s", res.Status)
	}
}

// Strangers are turned away before their bodies are read.
func TestTooManyPushes(t *testing.T) { bubble.Test(t, tooManyPushesAreRefused) }

func tooManyPushesAreRefused(t *testing.T) {
	ts := newTurnstile()
	var leave []func()
	for i := range maxPushes {
		l, err := ts.enter(t.Context())
		if err != nil {
			t.Fatalf("%d: %v", i, err)
		}
		leave = append(leave, l)
	}
	if _, err := ts.enter(t.Context()); !errors.Is(err, starling.ErrUnavailable) {
		t.Errorf("one more: %v", err)
	}
	leave[0]()
	if _, err := ts.enter(t.Context()); err != nil {
		t.Errorf("after one has left: %v", err)
	}
	refused := 0
	for range 2 * maxPushBurst {
		l, err := ts.enter(t.Context())
		if err == nil {
			l()
		} else {
			refused++
		}
	}
	if refused == 0 {
		t.Error("a flood was let in")
	}
}

// A push of many branches is a request for each, all at once, and none comes again.
func TestPushOfManyBranches(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		taken := func(branches int) int32 {
			ts, began := newTurnstile(), time.Now()
			var all sync.WaitGroup
			var n atomic.Int32
			for range branches {
				all.Go(func() {
					if leave, err := ts.enter(t.Context()); err == nil {
						time.Sleep(100 * time.Millisecond)
						n.Add(1)
						leave()
					}
				})
			}
			if all.Wait(); time.Since(began) >= 5*time.Second {
				t.Errorf("%d branches were answered in %s", branches, time.Since(began))
			}
			return n.Load()
		}
		if n := taken(175); n != 175 {
			t.Errorf("%d of 175 were taken", n)
		}
		if n := taken(1000); n > 180 {
			t.Errorf("%d of a flood were taken", n)
		}
	})
}

// GitHub sends up to 25 MB, to whichever server; the memory that this may take is bounded.
func TestLargePushes(t *testing.T) {
	testenv.Integration(t)
	b := newBackend("r1")
	fixture(t, b)
	srv := serve(t, Config{Services: servicesOf(b)})
	follower := newBackend("r1")
	follower.to = func(string, string) (http.RoundTripper, error) { return toServer(t, srv), nil }
	if res, body := request(t, srv, "POST", "/v1/webhooks", `{"name":"push","kind":"gitlab"}`); res.StatusCode != 201 {
		t.Fatalf("%s %s", res.Status, body)
	}
	res, body := request(t, serve(t, Config{Services: servicesOf(follower)}), "POST", "/v1/hooks/push", strings.Repeat("x", starling.MaxPushBodyBytes), "X-Gitlab-Token", "good")
	if res.StatusCode != 200 {
		t.Errorf("%s %s", res.Status, body)
	}

	bubble.Test(t, func(t *testing.T) {
		ts := newTurnstile()
		body := func() *largeBody {
			return &largeBody{ReadCloser: io.NopCloser(strings.NewReader(strings.Repeat("x", 2*maxSmallPush))), t: ts, ctx: t.Context()}
		}
		var first *largeBody
		for range maxLargePushes {
			first = body()
			if n, err := io.Copy(io.Discard, first); err != nil || n != 2*maxSmallPush {
				t.Fatalf("%d, %v", n, err)
			}
		}
		if n, err := io.Copy(io.Discard, body()); !errors.Is(err, starling.ErrUnavailable) || n > 2*maxSmallPush-1 {
			t.Errorf("one more: %d bytes read, %v", n, err)
		}
		first.leave()
		if _, err := io.Copy(io.Discard, body()); err != nil {
			t.Errorf("after one has left: %v", err)
		}
	})
}

// A server's own key, which lets it try again, is not taken for GitLab's.
func TestPushesHaveTheSendersKey(t *testing.T) {
	b := newBackend("r1")
	fixture(t, b)
	srv := serve(t, Config{Services: servicesOf(b)})
	request(t, srv, "POST", "/v1/webhooks", `{"name":"push","kind":"gitlab"}`)
	for _, key := range []string{"", "908a6d9e"} {
		if res, body := request(t, srv, "POST", "/v1/hooks/push", "x", "X-Gitlab-Token", "good", headerKey, key); res.StatusCode != 200 || b.heard.Get(headerKey) != key {
			t.Errorf("%q: %s, heard %q, %s", key, res.Status, b.heard.Get(headerKey), body)
		}
	}
}

func TestSinks(t *testing.T) {
	b := newBackend("r1")
	srv := serve(t, Config{Services: servicesOf(b)})
	res, body := request(t, srv, "POST", "/v1/sinks", `{"name":"chat","kind":"slack","url":"https://hooks.slack.com/services/T0/B0/SECRET"}`)
	if res.StatusCode != 201 || strings.Contains(body, "SECRET") || !strings.Contains(body, `"to":"https://hooks.slack.com/…"`) {
		t.Fatalf("create: %s %s", res.Status, body)
	}
	if _, body := request(t, srv, "GET", "/v1/sinks", ""); !strings.Contains(body, `"pending":3`) || strings.Contains(body, "sealed") || strings.Contains(body, "c2VhbGVk") {
		t.Errorf("list: %s", body)
	}
	for body, field := range map[string]string{
		`{"kind":"webhook","url":"https://x"}`:                                      "name",
		`{"name":"x","kind":"fax","url":"https://x"}`:                               "kind",
		`{"name":"x","kind":"webhook"}`:                                             "url",
		`{"name":"x","kind":"webhook","url":"ftp://x"}`:                             "url",
		`{"name":"x","kind":"webhook","url":"https://u:p@x"}`:                       "url",
		`{"name":"x","kind":"github","url":"https://{app}.x/","secret":"12345678"}`: "url",
		`{"name":"x","kind":"github"}`:                                              "secret",
		`{"name":"x","kind":"slack","url":"https://x","secret":"12345678"}`:         "secret",
		`{"name":"x","kind":"webhook","url":"https://x","template":"{}"}`:           "template",
		`{"name":"x","kind":"webhook","url":"https://x","notices":["birthday"]}`:    "notices",
	} {
		res, answer := request(t, srv, "POST", "/v1/sinks", body)
		if p := problemIn(t, res, answer); p.Pointer != "#/"+field || p.Hint == "" {
			t.Errorf("%s: %s", body, answer)
		}
	}
	if res, body := request(t, srv, "POST", "/v1/sinks/chat/test", ""); res.StatusCode != 200 || !strings.Contains(body, `"error":"422"`) {
		t.Errorf("try: %s %s", res.Status, body)
	}
	if res, _ := request(t, srv, "POST", "/v1/sinks/nobody/test", ""); res.StatusCode != 404 {
		t.Errorf("try nobody: %s", res.Status)
	}
	if res, _ := request(t, srv, "DELETE", "/v1/sinks/chat", ""); res.StatusCode != 204 {
		t.Errorf("delete: %s", res.Status)
	}
}
