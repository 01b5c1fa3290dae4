package objectstore

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestRepliesAreBounded(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		read := func(url string, body func(context.Context) io.Reader) error {
			res, err := boundedTransport{roundTrip(func(r *http.Request) (*http.Response, error) {
				return &http.Response{StatusCode: http.StatusOK, ContentLength: -1, Body: io.NopCloser(body(r.Context()))}, nil
			})}.RoundTrip(httptest.NewRequest(http.MethodGet, url, nil))
			if err != nil {
				return err
			}
			_, err = io.Copy(io.Discard, res.Body)
			return errors.Join(err, res.Body.Close())
		}
		if err := read("/bucket/key", func(ctx context.Context) io.Reader {
			r, w := io.Pipe()
			context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })
			return r
		}); !errors.Is(err, errTooSlow) {
			t.Errorf("a stalled reply: %v", err)
		}
		large := func(context.Context) io.Reader { return strings.NewReader(strings.Repeat("x", maxReplyBytes+1)) }
		if listing, object := read("/bucket?list-type=2", large), read("/bucket/key", large); listing == nil || object != nil {
			t.Errorf("a large listing: %v; a large object: %v", listing, object)
		}
	})
}
