package transport

import (
	"context"
	"testing"
	"time"
)

func TestAwaitSilence(t *testing.T) {
	onWire(t, func(t *testing.T, w *wire, a, b *Endpoint) {
		if err := transfer(t.Context(), a, b, KindControl, false, 10); err != nil {
			t.Fatal(err)
		}
		setLoss := func(loss float64) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.loss = loss
		}
		setLoss(0.05)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if a.AwaitSilence(ctx, b.Addr()) {
			t.Fatal("an idle peer on a lossy path counts as silent")
		}
		var cutAt time.Time
		cut := make(chan struct{})
		time.AfterFunc(3*time.Second, func() {
			setLoss(1)
			cutAt = time.Now()
			close(cut)
		})
		ctx, cancel = context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		silent := a.AwaitSilence(ctx, b.Addr())
		<-cut
		if took := time.Since(cutAt); !silent || took < time.Second || took > 1500*time.Millisecond {
			t.Errorf("silent %v after %s", silent, took)
		}
	})
}
