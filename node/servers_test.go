package node

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestRepeatableRequestsLeaveASilentServer(t *testing.T) {
	release := make(chan struct{})
	serve := func(name string) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if name == "silent" {
				select {
				case <-release:
				case <-r.Context().Done():
				}
			}
			_, _ = io.WriteString(w, name)
		}))
		t.Cleanup(s.Close)
		return strings.TrimPrefix(s.URL, "http://")
	}
	silent, live := serve("silent"), serve("live")
	answeredBy := func(method, path string) string {
		t.Helper()
		a := &anyServer{
			addrs: func() []string { return []string{silent, live} }, base: &http.Transport{DisableKeepAlives: true}, suspects: map[string]time.Time{},
			awaitSilence: func(ctx context.Context, addr string) bool {
				if addr == live {
					<-ctx.Done()
				}
				return addr == silent
			},
		}
		res, err := a.RoundTrip(httptest.NewRequestWithContext(t.Context(), method, "http://region"+path, nil))
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		name, err := io.ReadAll(res.Body)
		if err != nil {
			t.Fatal(err)
		}
		return string(name)
	}
	for method, path := range map[string]string{http.MethodGet: "/rpc/v1/wants", http.MethodPost: "/rpc/v1/cache/report"} {
		if got := answeredBy(method, path); got != "live" {
			t.Errorf("%s %s was answered by %q", method, path, got)
		}
	}
	time.AfterFunc(50*time.Millisecond, func() { close(release) })
	if got := answeredBy(http.MethodPost, "/rpc/v1/jobs/lease"); got != "silent" {
		t.Errorf("a request for a lease was repeated at %q", got)
	}
}
