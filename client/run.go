package client

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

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
