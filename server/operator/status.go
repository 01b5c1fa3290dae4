package operator

import (
	"context"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

func (s *Service) serveStatus(_ context.Context, c *rpcapi.Caller, _ rpc.None) (rpc.Status, error) {
	st := rpc.Status{
		Name: s.replica.Name, Region: s.replica.Region, Bootstrapped: s.replica.Raft.Bootstrapped(),
		Index: s.replica.View().Index(), Recoveries: s.replica.View().Recoveries(),
	}
	if p, ok := s.replica.Raft.Leader(); ok {
		st.Leader = p.Addr
	}
	t := s.replica.LeaderTerm()
	st.IsLeader = t != nil
	if s.cfg.Removals != nil && c.Region == s.replica.Region {
		st.Removed, st.RemovedMembers = s.cfg.Removals.Removed(), s.cfg.Removals.Members()
	}
	if c.Region != s.replica.Region {
		st.CallerServers, st.CallerIndex = s.replica.Router.ServersOf(c.Region, nil), s.replica.View().MirrorIndex(c.Region)
	}
	if removal, ok := s.replica.View().RegionRemoval(c.Region); ok {
		st.RegionRemoval = rpc.RegionRemoval(removal)
	}
	own := s.replica.Raft.PeerStats()
	st.LastContactMS, st.LastTerm, st.LastIndex = own.LastContact.Milliseconds(), own.LastTerm, own.LastIndex
	if own.LastContact < 0 {
		st.LastContactMS = -1
	}
	return st, nil
}
