package bench

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	urgentApp    = "urgent"
	urgentRounds = 3 // rounds on idle links, and the maximum during the bulk transfer
)

// UrgentResult compares small deployments of the highest priority on idle links and beside the bulk transfer.
type UrgentResult struct {
	Ratio   float64   `json:"ratio"` // of the medians
	AloneS  []float64 `json:"alone_s"`
	BesideS []float64 `json:"beside_s"`
}

// urgentRun holds a new artifact for each urgent deployment to come.
type urgentRun struct {
	UrgentResult
	artifacts []starling.Digest
}

// prepareUrgent pushes the artifacts and measures on idle links, after one deployment that opens the connections.
func (r *wanRun) prepareUrgent(ctx context.Context) (*urgentRun, error) {
	if err := r.apply(ctx, starling.App{Name: urgentApp}); err != nil {
		return nil, err
	}
	u := &urgentRun{}
	for i := range uint64(1 + 2*urgentRounds) {
		a, err := pushRandom(ctx, r.api, r.world.Dir, r.UrgentBytes, r.Seed+1+i, nil)
		if err != nil {
			return nil, err
		}
		u.artifacts = append(u.artifacts, a.Digest)
	}
	for i := range 1 + urgentRounds {
		r.Tell.Tell("urgent deployments alone", float64(i), 1+urgentRounds, "deployments")
		took, err := r.deployUrgent(ctx, u)
		if err != nil {
			return nil, err
		}
		if i > 0 {
			u.AloneS = append(u.AloneS, took)
		}
	}
	return u, nil
}

func (r *wanRun) deployUrgent(ctx context.Context, u *urgentRun) (seconds float64, err error) {
	d, err := r.api.Submit(ctx, starling.Submission{App: urgentApp, Artifact: u.artifacts[0], Priority: starling.MaxPriority})
	if err != nil {
		return 0, err
	}
	u.artifacts = u.artifacts[1:]
	if d, err = r.api.Wait(ctx, d.ID, pollEvery, nil); err != nil {
		return 0, err
	}
	return d.EndedAt.Sub(d.CreatedAt).Round(time.Millisecond).Seconds(), r.checkSucceeded(d)
}

// urgentBeside starts urgent deployments, one after the other, while 20% to 70% of the transfer has arrived.
func (t *wanTransfer) urgentBeside(ctx context.Context) error {
	if !t.await(ctx, func() bool { return t.arrived() >= 0.2 }) {
		return cmp.Or(ctx.Err(), fmt.Errorf("--urgent: %w", errTransferTooShort))
	}
	u := t.urgent
	for len(u.artifacts) > 0 && t.arrived() < 0.7 && !t.placed.Load() {
		took, err := t.deployUrgent(ctx, u)
		if err != nil {
			return err
		}
		u.BesideS = append(u.BesideS, took)
	}
	if len(u.BesideS) == 0 {
		return fmt.Errorf("--urgent: %w", errTransferTooShort)
	}
	u.Ratio = median(u.BesideS) / median(u.AloneS)
	return nil
}
