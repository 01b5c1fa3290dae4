package rpc

import (
	"context"
	"errors"
	"io"
	"net/http"
)

// Watched sends a request and runs watch until the response begins. An error from watch cancels the request with that error.
func Watched(req *http.Request, via http.RoundTripper, watch func(context.Context) error) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(req.Context())
	during, stop := context.WithCancel(ctx)
	var watchErr error
	done := make(chan struct{})
	go func() {
		defer close(done)
		if watchErr = watch(during); watchErr != nil {
			cancel(watchErr)
		}
	}()
	res, err := via.RoundTrip(req.WithContext(ctx))
	stop()
	<-done
	if err != nil {
		cancel(nil)
		if watchErr != nil && !errors.Is(err, watchErr) {
			err = errors.Join(watchErr, err)
		}
		return nil, err
	}
	res.Body = CancelOnClose(res.Body, cancel)
	return res, nil
}

// CancelOnClose returns a response body that also ends its request's context when it is closed.
func CancelOnClose(body io.ReadCloser, cancel context.CancelCauseFunc) io.ReadCloser {
	return &cancelOnClose{body, cancel}
}

type cancelOnClose struct {
	io.ReadCloser
	cancel context.CancelCauseFunc
}

func (c *cancelOnClose) Close() error {
	defer c.cancel(nil)
	return c.ReadCloser.Close()
}

// Repeatable reports whether a request to the region's servers may be abandoned and sent to another server.
func Repeatable(req *http.Request) bool {
	switch req.Method + " " + req.URL.Path {
	case RouteCacheReport.Pattern, RouteCacheChanges.Pattern, RouteCellReport.Pattern:
		return true
	}
	return req.Method == http.MethodGet
}
