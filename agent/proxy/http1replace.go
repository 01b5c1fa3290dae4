package proxy

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"time"
)

// Bounds of reading a response that is replaced. Beyond them, both connections end after this exchange.
const (
	maxDiscardBytes = 1 << 20
	discardTimeout  = time.Second
)

// replacement returns the proxy's own response if it is to replace the app's, or nil.
func (x *exchange) replacement(app *upstream) *ownResponse {
	if !x.request.reads() {
		return nil
	}
	handler := x.answerForAsset()
	if handler == nil {
		handler = x.answerForDate()
	}
	if handler == nil {
		return nil
	}
	req, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(x.request.head)))
	if err != nil {
		return nil
	}
	rest := x.response.body
	app.readUntil(time.Now().Add(discardTimeout))
	discarded := copyBody(&discarder{maxDiscardBytes}, app.conn, nil, &rest) == nil
	app.readUntil(time.Time{})
	if x.response.persistent = x.response.persistent && discarded && req.ProtoAtLeast(1, 1); !x.response.persistent {
		app.close()
	}
	return &ownResponse{x: x, handler: handler, request: req, header: http.Header{}, out: bufio.NewWriter(x.conn)}
}

// discarder fails once it has taken its number of bytes.
type discarder struct{ left int }

func (d *discarder) Write(p []byte) (int, error) {
	if d.left -= len(p); d.left < 0 {
		return 0, io.ErrShortWrite
	}
	return len(p), nil
}

// respondInstead sends a replacement, and ends the exchange.
func (x *exchange) respondInstead(app *upstream, w *ownResponse) {
	w.handler.ServeHTTP(w, w.request)
	err := w.finish()
	x.record.end(succeeded)
	if x.kept = err == nil && x.response.persistent && x.awaitRequestEnd(app); err != nil {
		x.abort(app)
	} else if !x.kept {
		x.closeWrite()
	}
}

// ownResponse is the http.ResponseWriter of a replacement.
type ownResponse struct {
	x       *exchange
	handler http.Handler
	request *http.Request
	header  http.Header

	out    *bufio.Writer // keeps its first error
	body   io.Writer     // nil until the head is written
	chunks io.Closer     // nil: the body is not chunked
}

func (w *ownResponse) Header() http.Header { return w.header }

func (w *ownResponse) WriteHeader(status int) {
	if w.body != nil {
		return
	}
	w.x.record.responded(status, false)
	switch w.body = w.out; {
	case w.request.Method == http.MethodHead, status == http.StatusNotModified:
		w.body = io.Discard
	case w.header.Get("Content-Length") == "" && w.request.ProtoAtLeast(1, 1):
		chunked := httputil.NewChunkedWriter(w.out)
		w.body, w.chunks = chunked, chunked
		w.header.Set("Transfer-Encoding", "chunked")
	}
	if !w.x.response.persistent {
		w.header.Set("Connection", "close")
	}
	w.header.Set("Date", cmp.Or(w.header.Get("Date"), time.Now().UTC().Format(http.TimeFormat)))
	fmt.Fprintf(w.out, "HTTP/1.1 %d %s\r\n", status, http.StatusText(status))
	_ = w.header.Write(w.out) // finish returns the error
	fmt.Fprint(w.out, "\r\n")
}

func (w *ownResponse) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.body.Write(p)
}

func (w *ownResponse) finish() error {
	if w.WriteHeader(http.StatusOK); w.chunks != nil && w.chunks.Close() == nil {
		fmt.Fprint(w.out, "\r\n")
	}
	return w.out.Flush()
}
