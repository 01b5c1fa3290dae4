package server

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

const (
	keepLogsEvery  = time.Second
	storeLogWithin = 10 * time.Second
)

// keepLogs stores the sections that have ended and that nobody else stores: those of
// builds whose workers were lost. It does so from memory, once, so that they outlive this leader.
func (t *term) keepLogs(ctx context.Context) error {
	for {
		if err := retry.Sleep(ctx, keepLogsEvery); err != nil {
			return err
		}
		v := t.s.cfg.FSM.View()
		for _, id := range t.state.Logs.Ids() {
			d, ok := v.Deployment(id)
			if !ok || d.Home != t.s.cfg.Region {
				continue
			}
			for _, p := range t.state.Unstored(d) {
				if err := t.storeLog(ctx, d.ID, &p); err != nil && ctx.Err() == nil {
					t.s.cfg.Logger.Warn("cannot store a deployment's log", "deployment", d.ID, "section", p.Name, "err", err)
				}
			}
		}
	}
}

func (t *term) storeLog(ctx context.Context, id string, p *control.LogPiece) error {
	ctx, cancel := context.WithTimeout(ctx, storeLogWithin)
	defer cancel()
	log := starling.DigestOf(p.Live)
	if err := t.s.cfg.Blobs.Put(ctx, log, p.Live); err != nil {
		return err
	}
	_, err := t.s.propose(ctx, t.actor(), raftfsm.TypeLogStored, raftfsm.LogStored{
		ID: id, Section: starling.LogSection{Name: p.Name, Log: log, Bytes: int64(len(p.Live))},
	})
	return err
}
