package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// AppOutput calls f sequentially with the output of an app's machines. With q.Follow it continues until ctx ends. It
// advances q.After, so pass a non-nil map to resume in a later call. Servers disconnect slow readers; broken
// connections are resumed with jittered backoff. If f returns an error, AppOutput stops and returns it.
func (c *Client) AppOutput(ctx context.Context, q starling.OutputQuery, f func(starling.Output) error) error {
	if q.After == nil {
		q.After = starling.OutputPlace{}
	}
	backoff := retry.Backoff{Min: minEventBackoff, Max: maxEventBackoff}
	for began := false; ; {
		seen, ended, ferr, err := c.readOutput(ctx, &q, f)
		began = began || seen
		switch {
		case ferr != nil:
			return ferr
		case ctx.Err() != nil:
			return ctx.Err()
		case ended:
			return nil
		case !began || !seen && !q.Follow || err != nil && !errors.Is(err, starling.ErrUnavailable):
			return err
		case seen:
			backoff.Reset()
		}
		if backoff.Wait(ctx) != nil {
			return ctx.Err()
		}
	}
}

// readOutput reads output from one connection. seen reports whether any arrived, and ended whether the server marked
// the end. ferr is the error returned by f.
func (c *Client) readOutput(ctx context.Context, q *starling.OutputQuery, f func(starling.Output) error) (seen, ended bool, ferr, err error) {
	query := url.Values{"follow": {strconv.FormatBool(q.Follow)}, "tail": {strconv.Itoa(q.Tail)}}
	for name, value := range map[string]string{"machine": q.Machine, "region": q.Region, "process": q.Process} {
		if value != "" {
			query.Set(name, value)
		}
	}
	if q.Timestamps {
		query.Set("timestamps", "true")
	}
	if !q.Since.IsZero() {
		query.Set("since", q.Since.UTC().Format(time.RFC3339))
	}
	h := http.Header{"Accept": {"text/event-stream"}}
	if len(q.After) > 0 {
		h.Set("Last-Event-ID", q.After.String())
	}
	res, err := c.request(ctx, http.MethodGet, "/v1/apps/"+url.PathEscape(q.App)+"/logs?"+query.Encode(), h, nil)
	if err != nil {
		return false, false, nil, err
	}
	defer res.Body.Close()
	stream := readMessages(res.Body)
	for m, ok := stream.next(); ok; m, ok = stream.next() {
		if m.kind == "end" {
			return true, true, nil, nil
		}
		if m.data != "" {
			var o starling.Output
			if err := json.Unmarshal([]byte(m.data), &o); err != nil {
				return seen, false, nil, fmt.Errorf("output at %s: %w", m.id, err)
			}
			if err := f(o); err != nil {
				return seen, false, err, nil
			}
			seen = true
		}
		if m.id != "" {
			at, err := starling.ParseOutputPlace("id", m.id)
			if err != nil {
				return seen, false, nil, err
			}
			clear(q.After) // machines come and go
			maps.Copy(q.After, at)
		}
	}
	return seen, false, nil, errors.Join(starling.ErrUnavailable, stream.lines.Err(), io.ErrUnexpectedEOF)
}
