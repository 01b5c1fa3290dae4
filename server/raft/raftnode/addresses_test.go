package raftnode

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/raftfsm"
)

// stoppedCluster returns three servers that formed a cluster and then stopped. Gossip has forgotten them.
func stoppedCluster(t *testing.T, g *gossip) []*server {
	t.Helper()
	servers := cluster(t, g, "s1", "s2", "s3")
	leader(t, servers...)
	time.Sleep(time.Second)
	for _, s := range servers {
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	g.edit(func(peers map[string]Peer) { clear(peers) })
	return servers
}

func TestServersKeepTheirVotesWhenAddressesRotate(t *testing.T) {
	// The slow tier has no race detector. hashicorp/raft 1.7.3 reads a follower's ID without its lock (updateLastAppended)
	// while a change of address writes the same ID.
	testenv.Slow(t)
	for name, running := range map[string]int{"all return": 3, "one stays down": 2} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				g := newGossip()
				old := stoppedCluster(t, g)
				var moved []*server
				for i, s := range old[:running] {
					conf := testConfigAt(t, g, s.name, s.dir, 3, string(old[(i+1)%3].directory.addr))
					conf.Autopilot.Stabilization = time.Hour // a lost vote stays lost
					moved = append(moved, open(t, conf))
				}
				time.Sleep(patience)
				got := leader(t, moved...).servers()
				if len(got) != 3 {
					t.Errorf("a server was removed: %v", got)
				}
				for _, s := range moved {
					if !slices.Contains(got, raft.Server{Suffrage: raft.Voter, ID: s.directory.self, Address: s.directory.addr}) {
						t.Errorf("%s is not a voter at %s: %v", s.name, s.directory.addr, got)
					}
				}
			})
		})
	}
}

func TestCallsDoNotReachAnotherServerAtTheAddress(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		servers := cluster(t, newGossip(), "s1", "s2")
		l := leader(t, servers...) // it has pooled streams to the follower
		caller := l.peerTransport()
		for _, s := range servers {
			at := s.directory.addr
			pipeline, err := caller.AppendEntriesPipeline("s3", at)
			if err == nil {
				t.Errorf("opened a pipeline to %s; closing it: %v", s.name, pipeline.Close())
			}
			for _, err := range []error{
				caller.RequestPreVote("s3", at, &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{}),
				caller.RequestVote("s3", at, &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{}),
				caller.AppendEntries("s3", at, &raft.AppendEntriesRequest{}, &raft.AppendEntriesResponse{}),
				caller.InstallSnapshot("s3", at, &raft.InstallSnapshotRequest{}, &raft.InstallSnapshotResponse{}, strings.NewReader("")),
				caller.TimeoutNow("s3", at, &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{}),
			} {
				if err == nil || !strings.Contains(err.Error(), "instead of s3") {
					t.Errorf("a call for s3 at the address of %s: %v", s.name, err)
				}
			}
		}
	})
}

func TestServerUnknownToGossipSupportsTheLevelInUse(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		g := newGossip()
		var running []*server
		for _, s := range stoppedCluster(t, g)[:2] {
			conf := testConfigAt(t, g, s.name, s.dir, 3, string(s.directory.addr))
			conf.Level = func() int { return raftfsm.Level - 1 }
			running = append(running, open(t, conf))
		}
		inUse, newer := command(t, "in use"), command(t, "newer")
		inUse.Level, newer.Level = raftfsm.Level-1, raftfsm.Level
		res, err := leader(t, running...).Propose(t.Context(), inUse, newer)
		if err != nil || res[0].Err != nil {
			t.Fatalf("a command of the level in use: %+v, %v", res, err)
		}
		testenv.WantError(t, res[1].Err, ErrServerTooOld, "s3 is down")
	})
}
