package httpapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// slowCache takes a while to read a stored log.
type slowCache struct {
	*backend
	delay time.Duration
}

func (s *slowCache) BuildLog(ctx context.Context, _ string, _ int64) (starling.LogPart, error) {
	return starling.LogPart{Data: []byte("compiled"), Done: true}, retry.Sleep(ctx, s.delay)
}

func (s *slowCache) Log(ctx context.Context, _ string, at starling.LogPlace) (starling.LogNews, error) {
	news := starling.LogNews{Done: true}
	if at["build.1"] == 0 {
		news.Chunks = []starling.LogChunk{{Section: "build.1", Data: []byte("compiled")}}
	}
	return news, retry.Sleep(ctx, s.delay)
}

func TestSlowCacheNeverYieldsAnEmptyLog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := newBackend("r1")
		path := "http://localhost/v1/deployments/" + fixture(t, b).ID + "/logs"
		for delay, want := range map[time.Duration]int{time.Second: http.StatusOK, time.Hour: http.StatusServiceUnavailable} {
			for _, accept := range []string{"text/plain", "text/event-stream"} {
				req, res := httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil), httptest.NewRecorder()
				req.Header.Set("Accept", accept)
				New(Config{Services: servicesOf(&slowCache{b, delay})}).ServeHTTP(res, req)
				if res.Code != want || strings.Contains(res.Body.String(), "compiled") != (want == http.StatusOK) {
					t.Errorf("%s after %s: status %d: %s", accept, delay, res.Code, res.Body)
				}
			}
		}
	})
}
