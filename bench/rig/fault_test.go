package rig

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestSupervisorRestartsOnlyWhatNoFaultHasKilled(t *testing.T) {
	testenv.Integration(t)
	plan := Plan{Bin: testenv.Starling(t), Dir: t.TempDir(), Size: devcluster.Size{Regions: 1, Servers: 1, Machines: 2}}
	err := plan.Run(t.Context(), func(c *Cluster) error {
		struck, exited := c.Procs[1], c.Procs[2]
		before, crash := [2]int{struck.PID(), exited.PID()}, c.Crash(struck)
		if err := errors.Join(crash.Begin(), exited.Kill()); err != nil {
			return err
		}
		err := During(t.Context(), func(ctx context.Context) error {
			return Eventually(ctx, 10*time.Millisecond, time.Minute, func() error {
				if exited.PID() == before[1] {
					return errors.New("it was not restarted")
				}
				return nil
			})
		}, c.Supervise)
		if exits := c.Exits(); len(exits) != 1 || exits[0].Name != exited.Name || struck.PID() != before[0] {
			t.Errorf("exits: %v; the crashed process %d is now %d", exits, before[0], struck.PID())
		}
		return errors.Join(err, crash.End(), c.Crashed())
	})
	if err != nil {
		t.Fatal(err)
	}
}
