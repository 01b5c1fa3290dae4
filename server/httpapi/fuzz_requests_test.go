package httpapi

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// FuzzRequests sends a query, headers and a body to an operation.
func FuzzRequests(f *testing.F) {
	all := operations()
	for i := range all {
		f.Add(uint8(i), "", "1", `{"name":"hello"}`)
	}
	f.Add(uint8(0), "index=1&wait=1s&app=hello&limit=2&tail=1&after=1", `"1"`, `{"app":"hello","sha":"`+sha+`"}`)
	h := New(Config{Services: servicesOf(newBackend("r1")), Logger: slog.New(slog.DiscardHandler)})
	fill := regexp.MustCompile(`\{\w+\}`)
	f.Fuzz(func(t *testing.T, which uint8, query, header, body string) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Millisecond) // of long polls and streams
		defer cancel()
		o := all[int(which)%len(all)]
		req, res := httptest.NewRequestWithContext(ctx, o.method, fill.ReplaceAllString(o.pattern, "hello"), strings.NewReader(body)), httptest.NewRecorder()
		req.URL.RawQuery = query
		for _, name := range []string{"If-Match", "Last-Event-ID", "Accept", headerKey} {
			req.Header.Set(name, header)
		}
		if h.ServeHTTP(res, req); res.Code == http.StatusInternalServerError && ctx.Err() == nil {
			t.Errorf("%s %s: %s", o.method, o.pattern, res.Body)
		}
	})
}

// canned answers every request alike.
type canned struct {
	status int
	body   string
}

func (c canned) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: c.status, Header: http.Header{"Content-Type": {"text/event-stream"}}, Body: io.NopCloser(strings.NewReader(c.body))}, nil
}

// FuzzAnswers has package client read streams and problems.
func FuzzAnswers(f *testing.F) {
	f.Add("id: build.1=2\nevent: chunk\ndata: {\"text\":\"a\"}\n\nevent: end\n\n")
	f.Add("id: us/m1=a.1\nevent: text\ndata: {}\n\nevent: progress\ndata: {}\n\nevent: stdout\ndata: {\"base64\":\"AA==\"}\n\nevent: ended\ndata: {}\n\n")
	f.Add(`{"status":200,"field":"a","detail":"b"}`)
	f.Fuzz(func(t *testing.T, body string) {
		bubble.Test(t, func(t *testing.T) {
			for _, status := range []int{http.StatusOK, http.StatusForbidden} {
				c, err := client.New(client.Config{HTTP: &http.Client{Transport: canned{status, body}}})
				if err != nil {
					t.Fatal(err)
				}
				soon := func() context.Context {
					ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
					t.Cleanup(cancel)
					return ctx
				}
				_, ran := c.Run(soon(), "web", starling.RunRequest{Command: []string{"ls"}}, nil, io.Discard, io.Discard)
				for _, err := range []error{
					ran,
					c.Events(soon(), "", func(client.ServerEvent) error { return nil }),
					c.Log(soon(), "d1", starling.LogPlace{}, false, func(starling.LogChunk) error { return nil }),
					c.AppOutput(soon(), starling.OutputQuery{App: "web"}, func(starling.Output) error { return nil }),
				} {
					if status == http.StatusForbidden && !errors.Is(err, starling.ErrForbidden) {
						t.Errorf("a refusal reads as %v", err)
					}
				}
			}
		})
	})
}
