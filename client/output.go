package client

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"sync"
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

// Run runs a one-off command in an app's environment and returns its exit status. It sends stdin, if not nil, until
// EOF, and copies the command's output to stdout and stderr. Cancelling ctx stops the command, and so does the
// end of the token or session. A read of stdin may still be in progress when Run returns.
func (c *Client) Run(ctx context.Context, app string, ask starling.RunRequest, stdin io.Reader, stdout, stderr io.Writer) (*starling.RunEnded, error) {
	line, err := json.Marshal(ask)
	if err != nil {
		return nil, fmt.Errorf("run: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	path, permit := "/v1/apps/"+url.PathEscape(app), rand.Text()
	body, began := io.Reader(bytes.NewReader(append(line, '\n'))), make(chan struct{})
	if stdin != nil {
		body = io.MultiReader(body, &delayedReader{stdin, ctx, began})
	}
	res, err := c.request(ctx, http.MethodPost, path+"/run", http.Header{"Content-Type": {"application/octet-stream"}, headerPermit: {permit}}, body)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	defer cancel() // first: over HTTP/2, Close would wait for the end of stdin
	begin := sync.OnceFunc(func() { close(began) })
	if ask.Terminal == nil {
		begin()
	}
	go c.renewPermit(ctx, path, permit)
	stream := readMessages(res.Body)
	for m, ok := stream.next(); ok; m, ok = stream.next() {
		to := stdout
		switch m.kind {
		case "began":
			var where starling.RunBegan
			if err := json.Unmarshal([]byte(m.data), &where); err != nil || ask.Terminal != nil && !where.Terminal {
				return nil, fmt.Errorf("the command was stopped: a terminal needs servers and machines newer than 0.7.0: %w", starling.ErrConflict)
			}
			begin()
			continue
		case "ended":
			ended := &starling.RunEnded{}
			return ended, json.Unmarshal([]byte(m.data), ended)
		case "stderr":
			to = stderr
		case "stdout":
		default:
			continue
		}
		var said struct {
			Text   string
			Base64 []byte
		}
		if err := json.Unmarshal([]byte(m.data), &said); err != nil {
			return nil, fmt.Errorf("run: %w", err)
		}
		if _, err := to.Write(append([]byte(said.Text), said.Base64...)); err != nil {
			return nil, err
		}
	}
	if err := c.refusal(ctx, path); err != nil {
		return nil, fmt.Errorf("the command was stopped: %w", err)
	}
	return nil, fmt.Errorf("lost the connection to the command: %w", errors.Join(starling.ErrUnavailable, stream.lines.Err()))
}

const maxStdinDelay = 10 * time.Second

// delayedReader delays reads until the response has begun. A server that rejects a request does not read its body, so
// sending the body early could lose the response.
type delayedReader struct {
	io.Reader
	ctx   context.Context
	began <-chan struct{}
}

func (r *delayedReader) Read(b []byte) (int, error) {
	select {
	case <-r.began:
		return r.Reader.Read(b)
	case <-time.After(maxStdinDelay): // a proxy may buffer the whole request before it forwards it
		return r.Reader.Read(b)
	case <-r.ctx.Done():
		return 0, r.ctx.Err()
	}
}
