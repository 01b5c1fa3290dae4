package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// The pace of a leader's chores.
const (
	choreEvery      = time.Second
	choreRetryMax   = 30 * time.Second
	choreRestFactor = 20 // so that looking at quotas takes a twentieth of a core
)

func (s *Server) Retention(app string, q *starling.Quota) (*starling.Retention, error) {
	v := s.cfg.FSM.View()
	a, ok := v.App(app)
	if !ok {
		return nil, fmt.Errorf("app %.80q: %w", app, starling.ErrNotFound)
	}
	all, _, _ := v.Retention(a, *cmp.Or(q, &a.Upkeep.Quota), s.stateTime())
	return all, nil
}

func (s *Server) SetQuota(ctx context.Context, actor, app string, q starling.Quota) error {
	_, err := s.propose(ctx, actor, raftfsm.TypeQuotaSet, raftfsm.QuotaSet{App: app, Quota: q})
	return err
}

// chore does something every choreEvery until ctx ends, less often while it fails. It complains when that lasts.
func (t *term) chore(ctx context.Context, complaint string, do func(context.Context) error) error {
	for failures := 0; ; {
		if err := retry.Sleep(ctx, min(choreEvery*time.Duration(1+failures), choreRetryMax)); err != nil {
			return err
		}
		err := do(ctx)
		if failures++; err == nil {
			failures = 0
		}
		if failures%10 == 3 && ctx.Err() == nil {
			t.s.cfg.Logger.Warn(complaint, "err", err)
		}
	}
}

// keepQuotas takes each app of this region a step towards its quota.
func (t *term) keepQuotas(ctx context.Context) (failed error) {
	v := t.s.cfg.FSM.View()
	var cost time.Duration
	for _, a := range v.Apps() {
		if a.Home != t.s.cfg.Region || a.Moving() || a.Upkeep.Quota == (starling.Quota{}) {
			continue
		}
		begin := t.now()
		all, next, unlogged := v.Retention(a, a.Upkeep.Quota, begin)
		cost += t.now().Sub(begin)
		if all.Excess == (starling.Room{}) {
			continue
		}
		ds, unread := records(unlogged)
		for _, d := range ds {
			for _, log := range d.StoredLogs() {
				next.Logs = append(next.Logs, starling.Discard{Digest: log, Made: d.EndedAt})
			}
		}
		_, err := t.s.propose(ctx, t.actor(), raftfsm.TypePrune, next)
		failed = errors.Join(failed, unread, err)
	}
	return errors.Join(failed, retry.Sleep(ctx, choreRestFactor*cost))
}
