package client

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	headerPermit    = "X-Starling-Permit"
	renewalPoll     = time.Second
	renewalWithin   = 10 * time.Second
	whyEndedTimeout = 5 * time.Second
)

// renewPermit keeps an open request alive until ctx ends. Servers end a request when its secret expires, so it sends
// each new secret of the session in a GET of path, with the name of the request's permit. The servers that have the
// open request must be the ones that handle path.
func (c *Client) renewPermit(ctx context.Context, path, name string) {
	sent := ""
	for tick := time.Tick(renewalPoll); c.source != nil; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		secret, err := c.source.Token(ctx)
		if err != nil || secret == "" || secret == sent {
			continue // the servers end the request if the session has ended
		}
		attempt, cancel := context.WithTimeout(ctx, renewalWithin)
		if c.do(attempt, http.MethodGet, path, http.Header{headerPermit: {name}}, nil, nil) == nil {
			sent = secret
		}
		cancel()
	}
}

// refusal finds out whether a stream was cut because the caller has lost access. It reads path, and returns that error or nil.
func (c *Client) refusal(ctx context.Context, path string) error {
	ctx, cancel := context.WithTimeout(ctx, whyEndedTimeout)
	defer cancel()
	if err := c.do(ctx, http.MethodGet, path, nil, nil, nil); errors.Is(err, starling.ErrForbidden) {
		return err
	}
	return nil
}
