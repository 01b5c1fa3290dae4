package fileio

import (
	"context"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

func TestSlowReadingIsInterrupted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		for takes, want := range map[time.Duration]int{time.Millisecond: 0, time.Minute: exit.Interrupted} {
			_, err := UntilInterrupted(ctx, func() (int, error) { time.Sleep(takes); return 1, nil })
			if exit.Code(err) != want {
				t.Errorf("reading for %s: %v", takes, err)
			}
			time.Sleep(takes)
		}
	})
}
