package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/bounds"
)

const (
	leaveWithin    = 15 * time.Second // that a server which leaves waits to be taken out
	leaveLookEvery = 100 * time.Millisecond
)

func (s *Service) RaftPeers() ([]starling.RaftPeer, error) { return s.replica.Raft.Peers() }

func (s *Service) RemovePeer(ctx context.Context, actor, name string) error {
	s.replica.Logger.Warn("removing a server from raft", "server", name, "actor", actor)
	if err := s.replica.Raft.RemovePeer(ctx, name); err != nil {
		return fmt.Errorf("remove %s: %w", name, err)
	}
	return s.keepOut(name)
}

// keepOut keeps a removed server from returning with its data.
func (s *Service) keepOut(name string) error {
	if s.cfg.Removals == nil {
		return nil
	}
	return s.cfg.Removals.Remove(name)
}

// endRenewals keeps a removed cache or worker from returning after its certificate has expired.
func (s *Service) endRenewals(name string) error {
	if s.cfg.Removals == nil {
		return nil
	}
	return s.cfg.Removals.AddMembers(map[string]time.Time{name: s.replica.Now()})
}

func (s *Service) TransferLeadership(ctx context.Context, actor, to string) error {
	s.replica.Logger.Warn("transferring leadership", "actor", actor, "to", to)
	if to != "" {
		return s.replica.Raft.TransferLeadershipTo(ctx, to)
	}
	if err := s.replica.Raft.TransferLeadership(ctx); err != nil {
		return fmt.Errorf("transfer leadership: %w", err)
	}
	return nil
}

func (s *Service) JoinServers(_ context.Context, addrs []string) (int, error) {
	if len(addrs) == 0 || len(addrs) > bounds.MaxServersPerRegion {
		return 0, starling.Invalidf("addrs", "requires 1 to %d addresses", bounds.MaxServersPerRegion)
	}
	n, err := s.replica.Members.Join(addrs)
	if err != nil {
		return n, fmt.Errorf("join: %w", err)
	}
	return n, nil
}

func (s *Service) ForceLeave(_ context.Context, name string) error {
	if err := starling.CheckName("name", name); err != nil {
		return err
	}
	err := s.replica.Members.ForceLeave(name)
	if errors.Is(err, starling.ErrNotFound) { // gossip forgets a member long before its certificate expires
		err = cmp.Or(s.endRenewals(name), err)
	}
	if err != nil {
		return fmt.Errorf("force %s to leave: %w", name, err)
	}
	return errors.Join(s.keepOut(name), s.endRenewals(name))
}

// LeaveServer implements httpapi.Operator: this server hands the lead over, leaves the
// gossip, waits until the others have taken it out of Raft, and stops.
func (s *Service) LeaveServer(ctx context.Context, actor string) error {
	if s.cfg.Stop == nil {
		return fmt.Errorf("leave: %w: this server cannot stop itself", starling.ErrConflict)
	}
	if err := s.mayLeave(); err != nil {
		return fmt.Errorf("leave: %w", err)
	}
	s.replica.Logger.Warn("this server is leaving the cluster permanently", "actor", actor)
	ctx, cancel := context.WithTimeout(ctx, leaveWithin)
	defer cancel()
	if err := s.handOver(ctx); err != nil {
		return fmt.Errorf("leave: %w", err)
	}
	if err := s.replica.Members.Leave(); err != nil {
		return fmt.Errorf("leave: %w", err)
	}
	for {
		if peers, err := s.replica.Raft.Peers(); err == nil && !slices.ContainsFunc(peers, s.isSelf) {
			s.cfg.Stop()
			return nil
		}
		if retry.Sleep(ctx, leaveLookEvery) != nil {
			return fmt.Errorf("leave: %w: the server left gossip but was not removed from raft within %s: check list-peers, then stop it, or restart it to rejoin",
				starling.ErrUnavailable, leaveWithin)
		}
	}
}

// mayLeave refuses when the others would have no quorum by themselves.
func (s *Service) mayLeave() error {
	peers, err := s.replica.Raft.Peers()
	if err != nil {
		return err
	}
	alive := map[string]bool{}
	for _, n := range s.replica.Members.Members() {
		alive[n.Name] = n.Alive
	}
	others, live := 0, 0
	for _, p := range peers {
		if p.Voter && !s.isSelf(p) {
			others++
			if alive[p.Name] {
				live++
			}
		}
	}
	switch {
	case others == 0:
		return fmt.Errorf("%w: it is the only voter: stop it instead, or add another server first", starling.ErrConflict)
	case live <= others/2:
		return fmt.Errorf("%w: of the %d other voters, %d are alive, too few for a quorum without this server", starling.ErrConflict, others, live)
	}
	return nil
}

func (s *Service) isSelf(p starling.RaftPeer) bool { return p.Name == s.replica.Name }

// handOver sees that somebody else leads.
func (s *Service) handOver(ctx context.Context) error {
	for {
		changed := s.replica.Raft.Leadership()
		p, ok := s.replica.Raft.Leader()
		if ok && p.Name != s.replica.Name {
			return nil
		}
		if ok {
			if err := s.replica.Raft.TransferLeadership(ctx); err != nil && !errors.Is(err, starling.ErrNotLeader) {
				return err
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("no other server became leader: %w", starling.ErrUnavailable)
		}
	}
}

func (s *Service) Health() (starling.RaftHealth, error) { return s.replica.Raft.Health() }

func (s *Service) StaleHealth(ctx context.Context) (starling.RaftHealth, error) {
	return s.replica.Raft.StaleHealth(ctx)
}

// SaveSnapshot implements httpapi.Operator: what was committed before the call is in it.
func (s *Service) SaveSnapshot(ctx context.Context) (func(io.Writer) error, error) {
	if err := s.replica.Raft.Barrier(ctx); err != nil {
		return nil, fmt.Errorf("save a snapshot: %w", err)
	}
	return s.replica.View().WriteSnapshot, nil
}
