package fleet_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestRevocationIsAnnouncedPromptly(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		revoked := make(chan []string, 1)
		b := servertest.NewBench(t, "us", func(c *server.Config) {
			servertest.WithCells(2)(c)
			c.Revoked = func(names []string) { revoked <- names }
		})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() {
			if err := b.Server.Run(ctx); err != nil && ctx.Err() == nil {
				t.Error(err)
			}
		})
		defer running.Wait()
		defer cancel()
		synctest.Wait()
		b.Enlist(2)
		b.Must(raftfsm.TypeMachineStanding, raftfsm.MachineStanding{Name: "m1", Standing: starling.StandingRevoked})
		select {
		case names := <-revoked:
			if !slices.Equal(names, []string{"m1"}) {
				t.Errorf("revoked: %v", names)
			}
		case <-time.After(time.Second):
			t.Error("the revocation was not announced within a second")
		}
	})
}
