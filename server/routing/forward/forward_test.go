package forward

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

var errLost = errors.New("the lead is lost")

// electedAfter finds this server's lead, or another's through via, once span has passed.
func electedAfter(span time.Duration, via http.RoundTripper) func(context.Context) (http.RoundTripper, error) {
	elected := time.Now().Add(span)
	return func(ctx context.Context) (http.RoundTripper, error) {
		select {
		case <-time.After(time.Until(elected)):
			return via, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// However often a request looks for its leader, it does so within one timeout.
func TestOneTimeoutForAllAttempts(t *testing.T) {
	tests := []struct {
		name    string
		elected time.Duration
		holds   time.Duration // from when the leader answers
		takes   time.Duration
		err     error
	}{
		{name: "at once"},
		{name: "a leader comes", elected: 9 * time.Second},
		{name: "it loses the lead and wins it back", elected: time.Second, holds: 8 * time.Second},
		{name: "an answer may take longer", takes: time.Minute},
		{name: "none comes", elected: 11 * time.Second, err: context.DeadlineExceeded},
		{name: "none holds the lead", elected: 6 * time.Second, holds: 11 * time.Second, err: errLost},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				began := time.Now()
				err := Do(httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil), Timeout, Route{
					Find: electedAfter(tt.elected, nil),
					Here: func() error {
						if time.Since(began) < tt.holds {
							return errLost
						}
						time.Sleep(tt.takes)
						return nil
					},
				})
				took := time.Since(began)
				if !errors.Is(err, tt.err) || tt.err != nil && took != Timeout || tt.err == nil && took > max(tt.elected, tt.holds)+tt.takes+maxPause {
					t.Errorf("%v after %s", err, took)
				}
			})
		})
	}
}

// What may have arrived is sent again only if that does no harm.
func TestOnlyHarmlessRequestsAreSentTwice(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	gone := httptest.NewServer(http.NotFoundHandler())
	gone.Close()
	defer srv.Close()
	for _, tt := range []struct {
		name, method, key, url string
		again                  bool
	}{
		{"nothing was sent", http.MethodPost, "", gone.URL, true},
		{"a read", http.MethodGet, "", srv.URL, true},
		{"a change with a key", http.MethodPost, "k", srv.URL, true},
		{"a change without a key", http.MethodPost, "", srv.URL, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			req, err := http.NewRequestWithContext(t.Context(), tt.method, tt.url, nil)
			if err != nil {
				t.Fatal(err)
			}
			if tt.key != "" {
				req.Header.Set("Idempotency-Key", tt.key)
			}
			tries := 0
			err = Do(req, Timeout, Route{
				Find: electedAfter(0, http.DefaultTransport),
				There: func(via http.RoundTripper) error {
					if tries++; tries == 2 {
						return nil
					}
					res, err := via.RoundTrip(req)
					if err == nil {
						res.Body.Close()
					}
					return err
				},
			})
			if (err == nil) != tt.again || (tries == 2) != tt.again {
				t.Errorf("tried %d times: %v", tries, err)
			}
		})
	}
}

// A server that a request reaches late does not wait all over again.
func TestServersShareATimeout(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		began := time.Now()
		next := roundTrip(func(req *http.Request) (*http.Response, error) {
			return nil, Do(req, Timeout, Route{Find: electedAfter(time.Hour, nil)})
		})
		err := Do(httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil), Timeout, Route{
			Find: electedAfter(7*time.Second, next),
			There: func(via http.RoundTripper) error {
				res, err := via.RoundTrip(httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil))
				if err == nil {
					res.Body.Close()
				}
				return err
			},
		})
		if took := time.Since(began); err == nil || took != Timeout {
			t.Errorf("%v after %s", err, took)
		}
	})
}

type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }
