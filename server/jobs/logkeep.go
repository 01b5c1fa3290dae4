package jobs

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/joblog"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

const (
	keepLogsEvery  = time.Second
	storeLogWithin = 10 * time.Second
)

// keepLogs stores the sections that have ended and that nobody else stores: those of
// builds whose workers were lost. It does so from memory, once, so that they outlive this leader.
func (s *Service) keepLogs(ctx context.Context, t *replica.Term) error {
	for {
		if err := retry.Sleep(ctx, keepLogsEvery); err != nil {
			return err
		}
		v := s.replica.View()
		for _, id := range t.State.Logs.Ids() {
			d, ok := v.Deployment(id)
			if !ok || d.Home != s.replica.Region {
				continue
			}
			for _, p := range t.State.Logs.Unstored(d) {
				if err := s.storeLog(ctx, t, d.ID, &p); err != nil && ctx.Err() == nil {
					s.replica.Logger.Warn("cannot store a deployment's log", "deployment", d.ID, "section", p.Name, "err", err)
				}
			}
		}
	}
}

func (s *Service) storeLog(ctx context.Context, t *replica.Term, id string, p *joblog.Piece) error {
	ctx, cancel := context.WithTimeout(ctx, storeLogWithin)
	defer cancel()
	log := starling.DigestOf(p.Live)
	if err := s.cfg.Blobs.Put(ctx, log, p.Live); err != nil {
		return err
	}
	_, err := s.replica.Propose(ctx, t.Actor(), raftfsm.TypeLogStored, raftfsm.LogStored{
		ID: id, Section: starling.LogSection{Name: p.Name, Log: log, Bytes: int64(len(p.Live))}, LogTimes: p.Times,
	})
	return err
}
