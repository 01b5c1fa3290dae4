package regions

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/control/bounds"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

const draftNewsEvery = 250 * time.Millisecond // how long a region's long poll continues after a draft has grown

// serveMirror answers as soon as there is something new, and otherwise soon enough
// for the directory and the placed list to be fresh.
func (s *Service) serveMirror(ctx context.Context, c *rpcapi.Caller, _ rpc.None) (rpc.MirrorResponse, error) {
	index, wait, err := c.Blocking()
	if err != nil {
		return rpc.MirrorResponse{}, err
	}
	echo, err := echoOf(c.Query)
	if err != nil {
		return rpc.MirrorResponse{}, err
	}
	c.Term.State.Election.Echoed(c.Region, echo, index)
	ctx, cancel := c.Term.Within(ctx)
	defer cancel()
	outdated := c.MayBeOutdated && s.replica.CheckRegion(ctx, c.Region) != nil
	var batch rpc.MirrorBatch
	had := c.Term.State.Placed(s.replica.View())
	_, grown := c.Term.State.Drafts.All()
	over := time.After(min(wait, mirrorAnswerWithin))
	for waiting := true; waiting; {
		v := s.replica.View()
		if batch = c.Term.State.Batch(v, index); outdated { // an outdated region gets no records, but needs an answer, or it would take this one over
			batch.Mirror = starling.Mirror{Home: batch.Mirror.Home, Index: index}
		}
		if !control.EmptyMirror(&batch.Mirror) || !slices.Equal(batch.Placed, had) {
			break
		}
		select {
		case <-s.replica.FSM.Changed(v.Index()):
			waiting = retry.Sleep(ctx, c.Term.State.Dirs.BatchDelay(c.Region)) == nil
		case <-grown:
			grown, over = nil, time.After(min(wait, draftNewsEvery)) // other drafts that grow meanwhile join this batch
		case <-over:
			waiting = false
		case <-ctx.Done():
			waiting = false
		}
	}
	batch.Drafts, _ = c.Term.State.Drafts.All()
	batch.Directory.Ailments = c.Term.State.ToldAilments(s.replica.View(), c.Term.Now())
	s.addProblems(c.Term, &batch.Directory)
	batch.Directory.Removed = removedFloors(s.replica.View())
	batch.Directory.Servers = slices.DeleteFunc(batch.Directory.Servers, s.replica.IsRemovedServer)
	batch.Directory.Servers = append(batch.Directory.Servers, s.replica.ForgottenServers(batch.Directory.Servers)...)
	batch.Directory.Links = c.Term.State.Caches.Links(s.replica.Region, c.Term.Now())
	batch.Standing = c.Term.State.Election.Standing(s.replica.View(), c.Term.Now())
	return c.Term.Lists.Mirror(c.Region, c.Query, batch), nil
}

func (s *Service) serveRegionReports(_ context.Context, c *rpcapi.Caller, reports []starling.RegionReport) error {
	if len(reports) > rpc.MaxReports {
		return starling.Invalidf("reports", "%d exceeds the limit of %d", len(reports), rpc.MaxReports)
	}
	for i := range reports {
		if reports[i].Region != c.Region {
			return fmt.Errorf("%s cannot report for region %.80q: %w", c, reports[i].Region, starling.ErrForbidden)
		}
	}
	if err := c.Term.State.RegionReports(s.replica.View(), reports, c.Term.Now()); err != nil {
		return err
	}
	c.Term.Poke()
	return nil
}

// adoptRules takes the rules that another region offers, if they are later than this one's.
func (s *Service) adoptRules(ctx context.Context, t *replica.Term, region string, client *rpc.Client, offer *starling.RulesOffer) error {
	if offer == nil || !offer.After(s.replica.View().Rules().RulesStamp) {
		return nil
	}
	if offer.Set == nil {
		batch, err := client.Mirror(ctx, offer.Index-1, 0, t.State.Election.Echo(s.replica.View(), region))
		if err != nil {
			return fmt.Errorf("fetch the rules of %s: %w", region, err)
		}
		if offer = batch.Mirror.Rules; offer == nil || offer.Set == nil {
			return nil // replaced meanwhile: the next batch offers those
		}
	}
	_, err := s.replica.Propose(ctx, t.Actor(), raftfsm.TypeRulesAdopt, offer.Set)
	return err
}

// warningCache holds the warnings that this region sends to the others.
type warningCache struct {
	mu   sync.Mutex
	at   time.Time
	list []starling.Warning

	omittedWarnings, omittedAilments int
	broken                           int
	brokenSamples                    []starling.BrokenNode
}

// addProblems adds the warnings and broken nodes to a directory that has its ailments, and counts what does not fit.
func (s *Service) addProblems(t *replica.Term, dir *rpc.Directory) {
	w := replica.Local(t, func() *warningCache { return new(warningCache) })
	w.mu.Lock()
	defer w.mu.Unlock()
	if now := t.Now(); now.Sub(w.at) >= warningsMaxAge {
		all := s.cfg.Status.LocalWarnings()
		w.at, w.list = now, bounds.Warnings(all, s.replica.Region)
		w.omittedWarnings, w.omittedAilments = len(all)-len(w.list), 0
		if len(dir.Ailments) == bounds.MaxToldAilments {
			w.omittedAilments = len(t.State.OwnAilments(s.replica.View(), now)) - len(dir.Ailments)
		}
		w.broken, w.brokenSamples = control.SampleBroken(t.State.BrokenNodes(now), s.replica.Region)
	}
	dir.Warnings, dir.OmittedWarnings, dir.OmittedAilments = w.list, w.omittedWarnings, w.omittedAilments
	dir.Broken, dir.BrokenSamples = w.broken, w.brokenSamples
}

// warningsMaxAge is how long those warnings are cached, because other regions ask after every commit.
const warningsMaxAge = time.Second
