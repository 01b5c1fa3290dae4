package rpc

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// StreamAliveEvery is the keep-alive interval of a stream.
const StreamAliveEvery = 10 * time.Second

const maxStreamLineBytes = 1 << 20

// Lines is a stream of JSON lines. The caller must close it.
type Lines struct {
	body io.Closer
	scan *bufio.Scanner
	end  context.CancelFunc
}

// Next decodes the next line into v. It returns io.EOF at the end of the stream.
func (l *Lines) Next(v any) error {
	line, err := l.Raw()
	if err != nil {
		return err
	}
	return json.Unmarshal(line, v)
}

// Raw returns the next line undecoded, without its line ending. The slice is valid until the next call.
func (l *Lines) Raw() ([]byte, error) {
	if l.scan.Scan() {
		return l.scan.Bytes(), nil
	}
	if err := l.scan.Err(); err != nil {
		return nil, fmt.Errorf("%w: %w", starling.ErrUnavailable, err)
	}
	return nil, io.EOF
}

// Close closes the stream and cancels the request.
func (l *Lines) Close() error {
	l.end()
	return l.body.Close()
}

// StreamWithin is how long a stream may take to begin.
const StreamWithin = 5 * time.Second

// Stream calls one of a machine's routes; via is empty or ViaServer. The stream ends with ctx.
func (c *Client) Stream(ctx context.Context, via, route string, q url.Values, body io.Reader) (*Lines, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	slow := fmt.Errorf("%w: no answer within %s", starling.ErrUnavailable, StreamWithin)
	late := time.AfterFunc(StreamWithin, func() { cancel(slow) })
	res, err := c.open(ctx, via, route, q, body)
	if !late.Stop() || err != nil {
		if err == nil { // the response arrived just as the timer fired
			_, err = res.Body.Close(), slow
		}
		if cause := context.Cause(ctx); cause != nil {
			err = cause
		}
		cancel(nil)
		return nil, err
	}
	scan := bufio.NewScanner(res.Body)
	scan.Buffer(nil, maxStreamLineBytes)
	return &Lines{res.Body, scan, func() { cancel(nil) }}, nil
}

// open sends a request and returns the response if it is successful. The caller must close its body.
func (c *Client) open(ctx context.Context, via, route string, q url.Values, body io.Reader) (*http.Response, error) {
	method, path, _ := strings.Cut(route, " ")
	if len(q) > 0 {
		path += "?" + q.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://starling"+via+path, body)
	if err != nil {
		return nil, err
	}
	req.Header.Set(HeaderProtocol, protocol)
	res, err := c.do(req)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", starling.ErrUnavailable, err)
	}
	if res.StatusCode < 300 {
		return res, nil
	}
	defer res.Body.Close()
	b, err := io.ReadAll(io.LimitReader(res.Body, maxStreamLineBytes))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", starling.ErrUnavailable, err)
	}
	return nil, decodeProblem(res.StatusCode, b)
}

// LineWriter writes a response as a stream of JSON lines.
type LineWriter struct {
	w  http.ResponseWriter
	rc *http.ResponseController
}

// lineWriteTimeout is the write timeout for one line.
const lineWriteTimeout = time.Minute

// WriteLines begins a stream of lines.
func WriteLines(w http.ResponseWriter) *LineWriter {
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.WriteHeader(http.StatusOK)
	return &LineWriter{w, http.NewResponseController(w)}
}

// Write sends one line, v in JSON.
func (l *LineWriter) Write(v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return l.Raw(b)
}

// Raw sends one line as it is.
func (l *LineWriter) Raw(line []byte) error {
	if err := l.rc.SetWriteDeadline(time.Now().Add(lineWriteTimeout)); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	if _, err := l.w.Write(append(bytes.Clone(line), '\n')); err != nil {
		return err
	}
	return l.rc.Flush()
}

// End clears the write deadline for the next request on the connection.
func (l *LineWriter) End() {
	_ = l.rc.SetWriteDeadline(time.Time{}) // fails only if no deadline applies, as on a closed connection
}
