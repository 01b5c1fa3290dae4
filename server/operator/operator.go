package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/reconnect"
)

const (
	leaveWithin    = 15 * time.Second // that a server which leaves waits to be taken out
	leaveLookEvery = 100 * time.Millisecond
)

func (s *Server) RaftPeers() ([]starling.RaftPeer, error) { return s.cfg.Raft.Peers() }

func (s *Server) RemovePeer(ctx context.Context, actor, name string) error {
	s.cfg.Logger.Warn("removing a server from raft", "server", name, "actor", actor)
	if err := s.cfg.Raft.RemovePeer(ctx, name); err != nil {
		return fmt.Errorf("remove %s: %w", name, err)
	}
	return s.keepOut(name)
}

// keepOut keeps a removed server from returning with its data.
func (s *Server) keepOut(name string) error {
	if s.cfg.Removals == nil {
		return nil
	}
	return s.cfg.Removals.Remove(name)
}

func (s *Server) TransferLeadership(ctx context.Context, actor, to string) error {
	s.cfg.Logger.Warn("transferring leadership", "actor", actor, "to", to)
	if to != "" {
		return s.cfg.Raft.TransferLeadershipTo(ctx, to)
	}
	if err := s.cfg.Raft.TransferLeadership(ctx); err != nil {
		return fmt.Errorf("transfer leadership: %w", err)
	}
	return nil
}

func (s *Server) JoinServers(_ context.Context, addrs []string) (int, error) {
	if len(addrs) == 0 || len(addrs) > control.MaxServersPerRegion {
		return 0, starling.Invalidf("addrs", "requires 1 to %d addresses", control.MaxServersPerRegion)
	}
	n, err := s.cfg.Members.Join(addrs)
	if err != nil {
		return n, fmt.Errorf("join: %w", err)
	}
	return n, nil
}

func (s *Server) ForceLeave(_ context.Context, name string) error {
	if err := starling.CheckName("name", name); err != nil {
		return err
	}
	if err := s.cfg.Members.ForceLeave(name); err != nil {
		return fmt.Errorf("force %s to leave: %w", name, err)
	}
	return s.keepOut(name)
}

// LeaveServer implements httpapi.Backend: this server hands the lead over, leaves the
// gossip, waits until the others have taken it out of Raft, and stops.
func (s *Server) LeaveServer(ctx context.Context, actor string) error {
	if s.cfg.Stop == nil {
		return fmt.Errorf("leave: %w: this server cannot stop itself", starling.ErrConflict)
	}
	if err := s.mayLeave(); err != nil {
		return fmt.Errorf("leave: %w", err)
	}
	s.cfg.Logger.Warn("this server is leaving the cluster permanently", "actor", actor)
	ctx, cancel := context.WithTimeout(ctx, leaveWithin)
	defer cancel()
	if err := s.handOver(ctx); err != nil {
		return fmt.Errorf("leave: %w", err)
	}
	if err := s.cfg.Members.Leave(); err != nil {
		return fmt.Errorf("leave: %w", err)
	}
	for {
		if peers, err := s.cfg.Raft.Peers(); err == nil && !slices.ContainsFunc(peers, s.isSelf) {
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
func (s *Server) mayLeave() error {
	peers, err := s.cfg.Raft.Peers()
	if err != nil {
		return err
	}
	alive := map[string]bool{}
	for _, n := range s.cfg.Members.Members() {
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

func (s *Server) isSelf(p starling.RaftPeer) bool { return p.Name == s.cfg.Name }

// handOver sees that somebody else leads.
func (s *Server) handOver(ctx context.Context) error {
	for {
		changed := s.cfg.Raft.Leadership()
		p, ok := s.cfg.Raft.Leader()
		if ok && p.Name != s.cfg.Name {
			return nil
		}
		if ok {
			if err := s.cfg.Raft.TransferLeadership(ctx); err != nil && !errors.Is(err, starling.ErrNotLeader) {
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

func (s *Server) Health() (starling.RaftHealth, error) { return s.cfg.Raft.Health() }

func (s *Server) StaleHealth(ctx context.Context) (starling.RaftHealth, error) {
	return s.cfg.Raft.StaleHealth(ctx)
}

// SaveSnapshot implements httpapi.Backend: what was committed before the call is in it.
func (s *Server) SaveSnapshot(ctx context.Context) (func(io.Writer) error, error) {
	if err := s.cfg.Raft.Barrier(ctx); err != nil {
		return nil, fmt.Errorf("save a snapshot: %w", err)
	}
	return s.cfg.FSM.View().WriteSnapshot, nil
}

// RestoreSnapshot implements httpapi.Backend. It reads the whole snapshot and checks it
// before anything changes.
func (s *Server) RestoreSnapshot(ctx context.Context, actor string, rd io.Reader) (*starling.SnapshotInfo, error) {
	if !s.cfg.Raft.IsLeader() {
		return nil, fmt.Errorf("restore: %w", starling.ErrNotLeader)
	}
	backup, err := raftfsm.ReadBackup(rd, s.cfg.Region)
	if err != nil {
		return nil, err
	}
	resume := s.Trail.PauseCommits()
	defer resume()
	view, changes, err := s.planRestore(ctx, actor, backup)
	if err != nil {
		return nil, err
	}
	s.cfg.Logger.Warn("replacing the region's state with a snapshot", "actor", actor, "index", view.Index())
	if view, err = s.Trail.Restore(ctx, actor, view); err != nil {
		return nil, err
	}
	info, err := view.Summary()
	info.Changes = changes
	return &info, err
}

// PreviewRestore implements httpapi.Backend.
func (s *Server) PreviewRestore(ctx context.Context, actor string, rd io.Reader) (*starling.SnapshotInfo, error) {
	if !s.cfg.Raft.IsLeader() {
		return nil, fmt.Errorf("restore: %w", starling.ErrNotLeader)
	}
	backup, err := raftfsm.ReadBackup(rd, s.cfg.Region)
	if err != nil {
		return nil, err
	}
	view, changes, err := s.planRestore(ctx, actor, backup)
	if err != nil {
		return nil, err
	}
	info, err := view.Summary()
	info.Changes = changes
	return &info, err
}

// planRestore merges a backup with everything committed so far.
func (s *Server) planRestore(ctx context.Context, actor string, b raftfsm.Backup) (raftfsm.View, []starling.RestoreChange, error) {
	if err := s.cfg.Raft.Barrier(ctx); err != nil {
		return raftfsm.View{}, nil, fmt.Errorf("restore: %w", err)
	}
	live := s.cfg.FSM.View()
	var orphans []starling.RestoreChange
	if s.toCells != nil {
		orphans, _ = reconnect.Orphans(ctx, s.toCells, b.View, live, s.ownServers())
	}
	next, changes, err := s.cfg.FSM.View().Restore(b, s.cfg.Now(), actor)
	if err != nil {
		return next, nil, err
	}
	unreadable, err := UnreadableSecrets(next, s.sealer)
	return next, slices.Concat(changes, unreadable, orphans), err
}
