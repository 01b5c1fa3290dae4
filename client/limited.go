package client

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/starlingdeploy/starling/internal/retry"
)

// MaxLimitedWait is how long one call waits in all for a server that answers 429.
const MaxLimitedWait = 2 * time.Minute

// request is requestOnce that waits and asks again while the caller is over its rate. Nothing was done then, so that is safe for
// every request whose body can be sent twice.
func (c *Client) request(ctx context.Context, method, path string, h http.Header, body io.Reader) (*http.Response, error) {
	_, replayable := body.(*bytes.Reader)
	for end := time.Now().Add(MaxLimitedWait); ; {
		res, err := c.requestOnce(ctx, method, path, h, body)
		e, ok := errors.AsType[*Error](err)
		if !ok || e.Status != http.StatusTooManyRequests || body != nil && !replayable {
			return res, err
		}
		pause := max(e.RetryAfter, time.Second)
		if pause > time.Until(end) {
			return nil, err
		}
		if ended := retry.Sleep(ctx, pause+rand.N(pause/4)); ended != nil { // those who were refused together come back apart
			return nil, errors.Join(ended, err)
		}
	}
}
