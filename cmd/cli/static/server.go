package static

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"
)

const (
	readTimeout     = 30 * time.Second // for a whole request
	writeTimeout    = time.Minute      // for each write, so that a slow download may take any time
	idleTimeout     = 15 * time.Minute // longer than that of load balancers, so that they close first
	shutdownTimeout = 10 * time.Minute // the longest stop_timeout; the agent enforces the app's own
	maxHeaderBytes  = 64 << 10
)

// Serve answers requests until ctx ends. It then closes the listener, and waits for the responses in progress.
func (s *Site) Serve(ctx context.Context, ln net.Listener) error {
	server := &http.Server{
		Handler:     http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.ServeHTTP(deadlineWriter{w}, r) }),
		ReadTimeout: readTimeout, WriteTimeout: writeTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaderBytes,
		ErrorLog: slog.NewLogLogger(s.conf.Log.Handler(), slog.LevelError),
	}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(ln) }()
	select {
	case err := <-failed:
		return errors.Join(err, server.Close())
	case <-ctx.Done():
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if err := server.Shutdown(ctx); err != nil {
		return errors.Join(fmt.Errorf("finish the responses in progress: %w", err), server.Close())
	}
	return nil
}

// deadlineWriter renews the write deadline before each write.
type deadlineWriter struct{ http.ResponseWriter }

func (w deadlineWriter) Write(p []byte) (int, error) {
	if err := http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return 0, err
	}
	return w.ResponseWriter.Write(p)
}
