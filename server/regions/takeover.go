package regions

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/bounds"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

const (
	takeoverWithin = time.Minute     // that an operator waits until all apps have moved
	voteWithin     = 5 * time.Second // that a region may take to commit its vote
	succeedEvery   = 200 * time.Millisecond
)

// maxEchoBytes bounds what another region's question says of lines.
const maxEchoBytes = 8 << 10

// echoOf reads what a question from another region says.
func echoOf(query url.Values) (*rpc.Echo, error) {
	text := query.Get("echo")
	if text == "" {
		return nil, nil
	}
	var e rpc.Echo
	if len(text) > maxEchoBytes || json.Unmarshal([]byte(text), &e) != nil || len(e.Floors) > bounds.MaxRegions {
		return nil, starling.Invalidf("echo", "must be a valid echo of at most %d bytes", maxEchoBytes)
	}
	return &e, nil
}

// serveVote commits this region's vote before it answers.
func (s *Service) serveVote(ctx context.Context, c *rpcapi.Caller, req rpc.VoteRequest) error {
	if req.Candidate != c.Region {
		return fmt.Errorf("%s cannot request votes for %.80q: %w", c, req.Candidate, starling.ErrForbidden)
	}
	vote := raftfsm.Vote{Lost: req.Lost, Epoch: req.Epoch, Candidate: req.Candidate, Regions: req.Regions, Mirror: req.Mirror}
	if req.Dry {
		if err := c.Term.State.Election.May(s.replica.View(), vote, c.Term.Now()); err != nil {
			return err
		}
		return nil
	}
	return s.cast(ctx, c.Term, vote)
}

// cast commits this region's vote, if it may be given.
func (s *Service) cast(ctx context.Context, t *replica.Term, vote raftfsm.Vote) error {
	if err := t.State.Election.Promise(s.replica.View(), vote, t.Now()); err != nil {
		return err
	}
	cmd, err := raftfsm.NewCommand(raftfsm.TypeVote, t.Now(), t.Actor(), vote)
	if err != nil {
		return err
	}
	results, err := s.replica.Commit(ctx, cmd)
	if err != nil {
		return err
	}
	return results[0].Err
}

// succeed campaigns for the apps of regions that have fallen silent, and says when this
// region itself may no longer act.
func (s *Service) succeed(ctx context.Context, t *replica.Term) error {
	acts := true
	for {
		if err := retry.Sleep(ctx, succeedEvery); err != nil {
			return err
		}
		v := s.replica.View()
		if err := t.State.Election.Supported(v, t.Now()); (err == nil) != acts {
			acts = err == nil
			if acts {
				s.replica.Logger.Info("a majority of regions confirmed this region's lease: it manages its apps")
				t.Poke()
			} else {
				s.replica.Logger.Warn("waiting for a majority of regions to confirm this region's lease", "err", err)
			}
		}
		vote, due := t.State.Election.Due(v, t.Now())
		if !due {
			continue
		}
		votes, err := s.campaign(ctx, t, vote)
		if err == nil {
			err = s.takeOver(ctx, t, t.Actor(), raftfsm.Takeover{From: vote.Lost, Epoch: vote.Epoch, Votes: votes})
		}
		if err != nil {
			s.replica.Logger.Info("cannot take over a region yet", "from", vote.Lost, "epoch", vote.Epoch, "err", err)
			t.State.Election.Failed(vote.Lost, t.Now())
			continue
		}
		s.replica.Logger.Warn("took over a region's apps", "from", vote.Lost, "epoch", vote.Epoch, "votes", votes)
	}
}

// campaign asks for votes and returns the regions that gave theirs, a majority. It first
// asks who would, so that a region which hears nobody does not spend epochs.
func (s *Service) campaign(ctx context.Context, t *replica.Term, vote raftfsm.Vote) ([]string, error) {
	if err := t.State.Election.May(s.replica.View(), vote, t.Now()); err != nil {
		return nil, err
	}
	if votes, refusals := s.ask(ctx, t, vote, true); 2*(len(votes)+1) <= len(vote.Regions) {
		return nil, fmt.Errorf("%w: %d of %d regions would vote for %s: %w", starling.ErrUnavailable, len(votes)+1, len(vote.Regions), vote.Candidate, errors.Join(refusals...))
	}
	if err := s.cast(ctx, t, vote); err != nil {
		return nil, err
	}
	votes, refusals := s.ask(ctx, t, vote, false)
	if votes = append(votes, s.replica.Region); 2*len(votes) <= len(vote.Regions) {
		return nil, fmt.Errorf("%w: %d of %d regions voted for %s: %w", starling.ErrUnavailable, len(votes), len(vote.Regions), vote.Candidate, errors.Join(refusals...))
	}
	return votes, nil
}

// ask asks all other regions at the same time and returns those that agree, and why the
// others do not.
func (s *Service) ask(ctx context.Context, t *replica.Term, vote raftfsm.Vote, dry bool) ([]string, []error) {
	ctx, cancel := context.WithTimeout(ctx, voteWithin)
	defer cancel()
	var (
		mu       sync.Mutex
		agree    []string
		refusals []error
		all      sync.WaitGroup
	)
	for _, region := range vote.Regions {
		if region == s.replica.Region || region == vote.Lost {
			continue
		}
		all.Go(func() {
			client := rpc.NewClient(s.replica.Router.ToRegion(region, t.State.Dirs))
			err := rpc.RouteVote.Send(ctx, client, rpc.VoteRequest{Lost: vote.Lost, Epoch: vote.Epoch, Candidate: vote.Candidate,
				Regions: vote.Regions, Mirror: vote.Mirror, Dry: dry})
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				agree = append(agree, region)
			} else {
				refusals = append(refusals, fmt.Errorf("%s: %w", region, err))
			}
		})
	}
	all.Wait()
	return agree, refusals
}

// takeOver begins a takeover and waits until all apps have moved; the decide loop of this
// leader or the next carries it on.
func (s *Service) takeOver(ctx context.Context, t *replica.Term, actor string, p raftfsm.Takeover) error {
	cmd, err := raftfsm.NewCommand(raftfsm.TypeTakeover, t.Now(), actor, p)
	if err != nil {
		return err
	}
	results, err := s.replica.Commit(ctx, cmd)
	if err != nil {
		return err
	}
	if results[0].Err != nil {
		return results[0].Err
	}
	done := s.replica.WaitView(ctx, takeoverWithin, func(v raftfsm.View) bool {
		tk, ok := v.Takeover(p.From)
		return ok && (tk.Epoch != p.Epoch || tk.Stage != starling.TakeoverBegun)
	})
	if !done {
		return fmt.Errorf("%w: the takeover of %s is still in progress: not all apps have moved yet", starling.ErrUnavailable, p.From)
	}
	return nil
}

// TakeOver implements httpapi.Regions: it makes this region the home of another's apps.
// Without force it is refused while any region hears that one, or has seen more of it.
func (s *Service) TakeOver(ctx context.Context, actor, region string, force bool) (*starling.Takeover, error) {
	if err := starling.CheckName("region", region); err != nil {
		return nil, err
	}
	t := s.replica.LeaderTerm()
	if t == nil {
		return nil, fmt.Errorf("take over: %w", starling.ErrNotLeader)
	}
	v := s.replica.View()
	vote := raftfsm.Vote{Lost: region, Epoch: v.NextEpoch(region), Candidate: s.replica.Region, Regions: v.KnownRegions(), Mirror: v.MirrorIndex(region)}
	if !force {
		if err := s.sound(ctx, t, v, vote); err != nil {
			return nil, fmt.Errorf("take over %s: %w: use --force to override", region, err)
		}
	}
	if err := s.takeOver(ctx, t, actor, raftfsm.Takeover{From: region, Epoch: vote.Epoch}); err != nil {
		return nil, fmt.Errorf("take over %s: %w", region, err)
	}
	s.replica.Logger.Warn("took over a region's apps", "from", region, "epoch", vote.Epoch, "actor", actor)
	tk, ok := s.replica.View().Takeover(region)
	if !ok {
		return nil, fmt.Errorf("take over %s: %w", region, starling.ErrNotFound)
	}
	return tk, nil
}

// sound returns why an operator should not order a takeover: somebody hears the region, or
// has seen more of it. Regions that cannot be asked do not count.
func (s *Service) sound(ctx context.Context, t *replica.Term, v raftfsm.View, vote raftfsm.Vote) error {
	if tk, ok := v.Takeover(vote.Lost); ok && tk.To == s.replica.Region && tk.Stage != starling.TakeoverReturned {
		return fmt.Errorf("%w: it was already taken over at epoch %d", starling.ErrConflict, tk.Epoch)
	}
	if st, _ := t.State.Dirs.Status(vote.Lost, t.Now()); st.Seen {
		return fmt.Errorf("%w: it responded within the last %s", starling.ErrConflict, bounds.RegionSeenWithin)
	}
	if young := t.Now().Sub(t.State.Since); young < bounds.RegionSeenWithin {
		return fmt.Errorf("%w: this region's leader was elected only %s ago: try again in %s",
			starling.ErrUnavailable, young.Round(time.Second), (bounds.RegionSeenWithin - young).Round(time.Second))
	}
	_, refusals := s.ask(ctx, t, vote, true)
	for _, err := range refusals {
		if !errors.Is(err, starling.ErrUnavailable) {
			return err
		}
		s.replica.Logger.Warn("cannot query a region about a takeover", "from", vote.Lost, "err", err)
	}
	return nil
}
