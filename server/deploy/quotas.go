package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/archive"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

const (
	quotaRestFactor  = 20               // limits quota checks to about a twentieth of a core
	quotaResumeAfter = 10 * time.Second // for the records of a returning region to be committed
)

func (s *Service) Retention(app string, q *starling.Quota) (*starling.Retention, error) {
	v := s.replica.View()
	a, ok := v.App(app)
	if !ok {
		return nil, fmt.Errorf("app %.80q: %w", app, starling.ErrNotFound)
	}
	all, _, _ := v.Retention(a, *cmp.Or(q, &a.Upkeep.Quota), s.replica.StateTime())
	return all, nil
}

func (s *Service) SetQuota(ctx context.Context, actor, app string, q starling.Quota) error {
	_, err := s.replica.Propose(ctx, actor, raftfsm.TypeQuotaSet, raftfsm.QuotaSet{App: app, Quota: q})
	return err
}

// quotaJob returns the job that enforces quotas during one term. It deletes no artifact while a region is unreachable,
// because that region may have accepted the same artifact for another app.
func (s *Service) quotaJob() func(context.Context, *replica.Term) error {
	var resume time.Time
	return func(ctx context.Context, t *replica.Term) error {
		if slices.ContainsFunc(s.replica.LiveRegions(s.replica.View()), func(region string) bool {
			status, _ := t.State.Dirs.Status(region, t.Now())
			return region != s.replica.Region && !status.Seen
		}) {
			resume = t.Now().Add(quotaResumeAfter)
		}
		return s.enforceQuotas(ctx, t, t.Now().After(resume))
	}
}

// enforceQuotas prunes one batch from each app of this region that exceeds its quota.
func (s *Service) enforceQuotas(ctx context.Context, t *replica.Term, withArtifacts bool) (failed error) {
	v := s.replica.View()
	var cost time.Duration
	for _, a := range v.Apps() {
		if a.Home != s.replica.Region || a.Moving() || a.Upkeep.Quota == (starling.Quota{}) {
			continue
		}
		begin := t.Now()
		all, next, unlogged := v.Retention(a, a.Upkeep.Quota, begin)
		cost += t.Now().Sub(begin)
		if !withArtifacts {
			next.Artifacts, all.Excess.Artifacts, all.Excess.ArtifactBytes = nil, 0, 0
		}
		if all.Excess == (starling.Room{}) {
			continue
		}
		ds, unread := archive.Records(unlogged)
		for _, d := range ds {
			for _, log := range d.StoredLogs() {
				next.Logs = append(next.Logs, starling.Discard{Digest: log, Made: d.EndedAt})
			}
		}
		_, err := s.replica.Propose(ctx, t.Actor(), raftfsm.TypePrune, next)
		failed = errors.Join(failed, unread, err)
	}
	return errors.Join(failed, retry.Sleep(ctx, quotaRestFactor*cost))
}
