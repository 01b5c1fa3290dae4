package trail

import (
	"context"
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/server/notify"
)

func TestAuditStreamWaitsAsItsReceiverAsks(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		tries := 0
		stop := New(Config{Logger: slog.New(slog.DiscardHandler)}).repeatAudit(t.Context(), "stream", func(context.Context) error {
			tries++
			return &notify.Refusal{Status: http.StatusTooManyRequests, After: 10 * time.Minute}
		})
		time.Sleep(15 * time.Minute)
		stop()
		if tries != 2 {
			t.Errorf("%d tries, want 2", tries)
		}
	})
}
