package client

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
)

// MaxLimitedWait is the total time for which one call retries after HTTP 429 responses.
const MaxLimitedWait = 2 * time.Minute

// request calls requestOnce, and retries while the caller is rate limited. A rate-limited request has no effect, so
// retrying is safe whenever the body can be replayed.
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
		if ended := retry.Sleep(ctx, pause+rand.N(pause/4)); ended != nil { // jitter spreads out the retries of different clients
			return nil, errors.Join(ended, err)
		}
	}
}
