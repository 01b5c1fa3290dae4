package objectstore

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"
)

var errTooSlow = errors.New("the service did not answer in time")

// boundedTransport limits the duration of each HTTP exchange and the size of replies that the library parses.
type boundedTransport struct{ next http.RoundTripper }

func (t boundedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(req.Context())
	timer := time.AfterFunc(transferTime(req.ContentLength), func() { cancel(errTooSlow) })
	release := func() { timer.Stop(); cancel(nil) }
	res, err := t.next.RoundTrip(req.WithContext(ctx))
	if err != nil {
		release()
		return nil, err
	}
	if isObject := req.Method == http.MethodGet && req.URL.RawQuery == "" && res.StatusCode == http.StatusOK; isObject {
		timer.Reset(transferTime(res.ContentLength)) // readObject limits the size
	} else {
		res.Body = http.MaxBytesReader(nil, res.Body, maxReplyBytes)
	}
	res.Body = releasingBody{res.Body, release}
	return res, nil
}

type releasingBody struct {
	io.ReadCloser
	release func()
}

func (b releasingBody) Close() error {
	defer b.release()
	return b.ReadCloser.Close()
}
