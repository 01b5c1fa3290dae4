package regions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/control/bounds"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/route"
)

const (
	mirrorAnswerWithin = time.Second // so that directories are at most this old
	reportRetryMax     = time.Second // between two tries to report to a region that may be electing
	pullRetryMax       = time.Second // so that a deployment continues soon after a link is restored
	reportRestFactor   = 100         // so reports to one region take a hundredth of a core
)

// federate keeps, for each other region, a loop that pulls its records, one that measures it and one that
// reports to it. Regions learned later get theirs within a second.
func (s *Service) federate(ctx context.Context, t *replica.Term) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		running := map[string]context.CancelFunc{}
		for {
			regions := s.replica.OtherRegions(s.replica.View())
			for region, stop := range running {
				if !slices.Contains(regions, region) {
					stop()
					delete(running, region)
				}
			}
			for _, region := range regions {
				if running[region] == nil {
					running[region] = s.federateWith(ctx, t, g, region)
				}
			}
			if err := retry.Sleep(ctx, time.Second); err != nil {
				return err
			}
		}
	})
	return g.Wait()
}

// federateWith starts the loops for one region, and returns what stops them.
func (s *Service) federateWith(ctx context.Context, t *replica.Term, g *errgroup.Group, region string) context.CancelFunc {
	ctx, stop := context.WithCancel(ctx)
	client := rpc.NewClient(s.replica.Router.ToRegion(region, t.State.Dirs))
	for _, loop := range []func(context.Context, *replica.Term, string, *rpc.Client) error{s.introduce, s.pull, s.measureLoop, s.report} {
		g.Go(func() error {
			if err := loop(ctx, t, region, client); ctx.Err() == nil {
				return err
			}
			return nil
		})
	}
	return stop
}

// pull keeps this region's copies of the records homed at another. They are asynchronous, so
// that no submission waits for a WAN. A takeover may therefore miss the newest ones; the old
// home lists them when it returns and does not merge them, since the releases of two homes
// have no common order.
func (s *Service) pull(ctx context.Context, t *replica.Term, region string, client *rpc.Client) error {
	var (
		pause  = retry.Backoff{Min: replica.RetryMin, Max: pullRetryMax}
		cursor pullCursor
		up     = true
		check  comparison
	)
	for {
		if at := s.replica.View().RestoredAt(); at != cursor.restoredAt {
			cursor, check.suspected = pullCursor{restoredAt: at}, t.Now()
		}
		next, err := s.pullOnce(ctx, t, region, client, cursor, &check)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if (err == nil) != up {
			up = err == nil
			if up {
				check.suspected = t.Now()
				s.replica.Logger.Info("region is reachable again", "other", region)
			} else {
				s.replica.Logger.Warn("region is unreachable", "other", region, "err", err)
			}
		}
		if err != nil {
			if err := pause.Wait(ctx); err != nil {
				return err
			}
			continue
		}
		cursor.index = next
		s.compare(ctx, t, region, client, next, &check)
		pause.Reset()
	}
}

// pullCursor is how far a term has read another region's records. It may be ahead of the state, because empty batches
// are not committed. A restore of this region invalidates it.
type pullCursor struct{ index, restoredAt uint64 }

func (s *Service) pullOnce(ctx context.Context, t *replica.Term, region string, client *rpc.Client, from pullCursor, check *comparison) (uint64, error) {
	cursor := max(from.index, s.replica.View().MirrorIndex(region))
	call, cancel := context.WithTimeout(ctx, route.RegionCallWithin)
	defer cancel()
	batch, err := client.Mirror(call, cursor, mirrorAnswerWithin, t.State.Election.Echo(s.replica.View(), region))
	if err != nil {
		return 0, err
	}
	if batch.Mirror.Home != region || batch.Directory.Region != region {
		return 0, fmt.Errorf("region %s identified itself as %.80q: %w", region, batch.Mirror.Home, starling.ErrForbidden)
	}
	t.State.Election.Heard(s.replica.View(), region, batch.Standing, t.Now()) // an outdated region is not lost
	if err := s.replica.CheckRegion(ctx, region); err != nil {
		return 0, err
	}
	news, worth := t.State.Learn(batch, cursor, t.Now())
	if news {
		t.Poke()
	}
	s.adoptRemovals(call, t, region, batch.Directory.Removed)
	if err := s.adoptRules(call, t, region, client, batch.Mirror.Rules); err != nil {
		return 0, err
	}
	batch.Mirror.Rules = nil
	if v := s.replica.View(); v.RestoredAt() != from.restoredAt { // committing the batch would skip the records since the snapshot
		return v.MirrorIndex(region), nil
	}
	if !worth {
		return max(cursor, batch.Mirror.Index), nil
	}
	if outdated, err := s.reconcile(ctx, client, &batch.Mirror); outdated || err != nil {
		if check.deferred++; check.deferred < maxReconciliations {
			return cursor, err
		}
		s.replica.Logger.Warn("replacing records that their home may not have seen", "home", region, "err", err)
	}
	check.deferred = 0
	if s.replica.View().Diverges(&batch.Mirror) {
		check.suspected = t.Now()
	}
	results, err := s.commitMirror(ctx, t, batch.Mirror)
	if err != nil {
		return 0, err
	}
	switch err := results[0].Err; {
	case err == nil:
	case !errors.Is(err, starling.ErrConflict) && !errors.Is(err, starling.ErrFenced),
		errors.Is(err, raftnode.ErrServerTooOld): // which will not last: the batch must come again
		return 0, fmt.Errorf("apply the mirror of %s: %w", region, err)
	}
	return max(cursor, batch.Mirror.Index), nil
}

// keepRevoked returns a batch's tokens with the revocations that this region knows. A region that was
// restored onto new servers sends its tokens as the snapshot had them.
func keepRevoked(v raftfsm.View, tokens []*starling.Token) []*starling.Token {
	tokens = slices.Clone(tokens)
	for i, k := range tokens {
		if k == nil {
			continue
		}
		if known, ok := v.Token(k.ID); ok && known.Revoked && known.Hash == k.Hash {
			revoked := *k
			revoked.Revoked = true
			tokens[i] = &revoked
		}
	}
	return tokens
}

func (s *Service) commitMirror(ctx context.Context, t *replica.Term, m starling.Mirror) ([]raftfsm.Result, error) {
	m.Tokens = keepRevoked(s.replica.View(), m.Tokens)
	s.replica.View().KeepNewerCopies(&m)
	cmd, err := raftfsm.NewCommand(raftfsm.TypeMirror, t.Now(), t.Actor(), raftfsm.Mirror{Batch: m})
	if err != nil {
		return nil, err
	}
	return s.replica.Commit(ctx, cmd)
}

// measureLoop runs beside pull, so that no record waits for a measurement's round trip.
func (s *Service) measureLoop(ctx context.Context, t *replica.Term, region string, client *rpc.Client) error {
	for {
		pause := pullRetryMax
		if s.measure(ctx, t, region, client) {
			pause = bounds.RegionSeenWithin
		}
		if err := retry.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// measure notes how far a region is and who leads it, if anybody does. That it fails
// shows in pull.
func (s *Service) measure(ctx context.Context, t *replica.Term, region string, client *rpc.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, route.StatusWithin)
	defer cancel()
	begin := t.Now()
	st, err := client.Status(ctx)
	if err != nil || st.Region != region {
		return false
	}
	t.State.Dirs.Measured(region, st.Leader, t.Now().Sub(begin).Round(10*time.Millisecond))
	return st.Leader != ""
}

// report tells a home how this region stands with the goals homed there that are not
// settled: soon after a change, and regularly for the case that it was lost. It follows the looks of the
// decide loop, and rests the longer the more its own look has cost, replica.DecideEvery at most.
func (s *Service) report(ctx context.Context, t *replica.Term, home string, client *rpc.Client) error {
	var (
		looked = t.Looked.Next()
		cost   time.Duration
		last   []starling.RegionReport
		sent   time.Time
		pause  = retry.Backoff{Min: replica.RetryMin, Max: reportRetryMax}
	)
	for {
		if err := retry.Sleep(ctx, min(max(reportRestFactor*cost, replica.DecideRestMin), replica.DecideEvery)); err != nil {
			return err
		}
		select {
		case <-looked:
		case <-time.After(reportRetryMax): // the decide loop waits for a commit
		case <-ctx.Done():
			return ctx.Err()
		}
		looked = t.Looked.Next()
		begin := t.Now()
		reports := t.State.ReportsFor(s.replica.View(), home, begin)
		cost = t.Now().Sub(begin)
		if len(reports) == 0 || !control.WorthSending(reports, last, t.Now().Sub(sent)) {
			continue
		}
		if len(reports) == rpc.MaxReports && len(last) < rpc.MaxReports {
			s.replica.Logger.Warn("a home has too many rollouts and watches here; further ones are not reported to it", "home", home, "limit", rpc.MaxReports)
		}
		call, cancel := context.WithTimeout(ctx, route.RegionCallWithin)
		stamped := slices.Clone(reports)
		for i := range stamped {
			stamped[i].Marks.Now = t.Now()
		}
		err := rpc.RouteRegionReports.Send(call, client, stamped)
		cancel()
		if err == nil {
			last, sent = reports, t.Now()
			pause.Reset()
			continue
		}
		s.replica.Logger.Debug("cannot report to an app's home region", "home", home, "err", err)
		if err := pause.Wait(ctx); err != nil {
			return err
		}
	}
}
