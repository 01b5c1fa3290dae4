package raftnode

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// peerStatsTimeout bounds the wait for the other servers' Raft statistics.
const peerStatsTimeout = 2 * time.Second

// StaleHealth is like Health, but works on any server and without a leader: it queries the servers in its Raft
// configuration directly. A server without recent contact with a leader is unhealthy.
func (n *Node) StaleHealth(ctx context.Context) (starling.RaftHealth, error) {
	peers, err := n.Peers()
	if err != nil {
		return starling.RaftHealth{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, peerStatsTimeout)
	defer cancel()
	h := starling.RaftHealth{Healthy: len(peers) > 0, Servers: make([]starling.RaftServerHealth, len(peers))}
	known, own := n.pilot.KnownServers(), n.PeerStats()
	var asking sync.WaitGroup
	for i, p := range peers {
		s, server := &h.Servers[i], known[raft.ServerID(p.Name)]
		*s = starling.RaftServerHealth{Name: p.Name, Addr: p.Addr, Leader: p.Leader, Voter: p.Voter, LastContactMS: never}
		if server == nil { // removed just now
			continue
		}
		s.Status = string(server.NodeStatus)
		asking.Go(func() {
			st, err := n.pilot.ask(ctx, server.ID, server, own)
			if err != nil {
				n.logger.Debug("a server does not tell of its raft", "server", p.Name, "error", err)
				return
			}
			s.LastTerm, s.LastIndex = st.LastTerm, st.LastIndex
			if st.LastContact >= 0 {
				s.LastContactMS = st.LastContact.Milliseconds()
				s.Healthy = st.LastContact <= n.pilot.conf.LastContact && st.LastIndex+n.pilot.conf.MaxTrailing >= own.LastIndex
			}
		})
	}
	asking.Wait()
	voters, healthy := 0, 0
	for _, s := range h.Servers {
		h.Healthy = h.Healthy && s.Healthy
		if s.Voter {
			voters++
		}
		if s.Voter && s.Healthy {
			healthy++
		}
	}
	h.FailureTolerance = max(0, healthy-voters/2-1)
	return h, nil
}
