package copies

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/cells"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

const (
	maxSampledMachines = 8
	probesInFlight     = 4

	// A result is reused for reuseFactor times as long as it took, so that open pages cannot load the caches.
	reuseFactor = 50
	maxReuse    = time.Minute
	maxResults  = 4096
)

type result struct {
	rpc.RegionCopies
	until time.Time
}

func (s *Service) serveCopies(ctx context.Context, c *rpcapi.Caller, q rpc.CopiesRequest) ([]rpc.RegionCopies, error) {
	if len(q.Artifacts) > rpc.MaxReadinessArtifacts {
		return nil, starling.Invalidf("artifacts", "%d exceeds the limit of %d", len(q.Artifacts), rpc.MaxReadinessArtifacts)
	}
	if s.cfg.Probe == nil {
		return nil, fmt.Errorf("server %s cannot query caches: %w", s.replica.Name, starling.ErrUnavailable)
	}
	return s.local(ctx, c.Term, q), nil
}

// local answers for this region.
func (s *Service) local(ctx context.Context, t *replica.Term, q rpc.CopiesRequest) []rpc.RegionCopies {
	ctx, cancel := context.WithTimeout(ctx, probeWithin)
	defer cancel()
	out, slots := make([]rpc.RegionCopies, len(q.Artifacts)), make(chan struct{}, probesInFlight)
	var wg sync.WaitGroup
	for i, artifact := range q.Artifacts {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			out[i] = s.probeOrReuse(ctx, t, artifact, q.Fresh)
		})
	}
	wg.Wait()
	return out
}

func (s *Service) probeOrReuse(ctx context.Context, t *replica.Term, artifact starling.Digest, fresh bool) rpc.RegionCopies {
	began := time.Now()
	s.mu.Lock()
	earlier := s.recent[artifact]
	s.mu.Unlock()
	if !fresh && began.Before(earlier.until) {
		return earlier.RegionCopies
	}
	c := s.probe(ctx, t, artifact, fresh)
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.recent, artifact); len(s.recent) >= maxResults {
		clear(s.recent)
	}
	if !fresh && !c.Unchecked {
		s.recent[artifact] = result{c, began.Add(min(reuseFactor*time.Since(began), maxReuse))}
	}
	return c
}

// probe checks the region's object store, caches and machines. With anyCopy it may stop at the first that has the artifact.
func (s *Service) probe(ctx context.Context, t *replica.Term, artifact starling.Digest, anyCopy bool) (c rpc.RegionCopies) {
	var storeListed bool
	var err error
	c.ObjectStore, storeListed = t.State.Stored.Has(artifact)
	caches, absent := s.caches()
	if c.Caches = t.State.Caches.Complete(artifact); !c.Caches {
		c.Caches, err = s.cfg.Probe(ctx, caches, artifact)
	}
	if c.Any() && anyCopy {
		return c
	}
	holders := t.State.HoldersOf(s.replica.View(), artifact)
	if c.Machines = holders.Reported; !c.Any() { // only the current targets report what they hold
		machines, findErr := s.sample(ctx, holders)
		var probeErr error
		c.Machines, probeErr = s.cfg.Probe(ctx, slices.Concat(machines, caches), artifact)
		err = errors.Join(err, findErr, probeErr)
	}
	if err != nil {
		s.replica.Logger.Debug("cannot check every copy of an artifact", "artifact", artifact, "err", err)
	}
	c.Unchecked = err != nil || !c.Any() && (len(absent) > 0 || len(caches) == 0 || !storeListed || s.replica.Unsettled() > 0 || !t.State.Cells.Known(t.Now()))
	return c
}

// caches returns the addresses of the live caches, and the names of the others.
func (s *Service) caches() (addrs, absent []string) {
	for _, n := range s.replica.Members.Members() {
		switch {
		case !n.Has(starling.RoleCache):
		case n.Alive:
			addrs = append(addrs, n.Addr)
		default:
			absent = append(absent, n.Name)
		}
	}
	return addrs, absent
}

// sample returns the addresses of a few holders, chosen at random so that retries reach others.
func (s *Service) sample(ctx context.Context, h cells.Holders) (addrs []string, errs error) {
	var names []string
	for _, group := range [][]string{h.Likely, h.Possible} {
		for _, i := range rand.Perm(len(group)) {
			if len(names) < maxSampledMachines && !slices.Contains(names, group[i]) {
				names = append(names, group[i])
			}
		}
	}
	for _, name := range names {
		n, err := s.cfg.Machine(ctx, name)
		if errs = errors.Join(errs, err); err == nil && n.Alive {
			addrs = append(addrs, n.Addr)
		}
	}
	return addrs, errs
}

func (s *Service) serveHolders(ctx context.Context, c *rpcapi.Caller, artifact starling.Digest) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, probeWithin)
	defer cancel()
	addrs, err := s.sample(ctx, c.Term.State.HoldersOf(s.replica.View(), artifact))
	if len(addrs) > 0 {
		return addrs, nil // the cache asks again if these do not suffice
	}
	return nil, err
}

func (s *Service) serveListed(context.Context, *rpcapi.Caller, rpc.None) (digests []byte, _ error) {
	v, seen := s.replica.View(), map[starling.Digest]bool{}
	for _, a := range v.Apps() {
		for _, r := range v.Releases(a.Name) {
			if !seen[r.Artifact] && len(seen) < rpc.MaxListedArtifacts {
				seen[r.Artifact], digests = true, append(digests, r.Artifact[:]...)
			}
		}
	}
	return digests, nil
}

// Warnings reports running releases with too few copies in this region. Only the leader knows them.
func (s *Service) Warnings() []starling.Warning {
	t, v := s.replica.LeaderTerm(), s.replica.View()
	if t == nil {
		return nil
	}
	out := t.State.CopyWarnings(v)
	live, absent := s.caches()
	if s.cfg.Left != nil && len(live) > 0 {
		absent = slices.DeleteFunc(absent, s.cfg.Left)
	}
	if want := min(t.State.Conf.Replicas, len(live)+len(absent)); len(live) < want && len(v.PlacedAll()) > 0 {
		out = append(out, starling.Warning{
			Kind: starling.WarningFewCopies, Subject: "all apps",
			Text: fmt.Sprintf("running releases have %d of %d copies in the caches", len(live), want), Hint: "start the absent caches, or replace them",
		})
	}
	return out
}
