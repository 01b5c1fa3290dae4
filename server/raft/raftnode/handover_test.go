package raftnode

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// Gossip reports the only server with a lasting certificate as alive, but Raft cannot reach it.
func TestFailingLeadershipTransfersLeaveTimeForWrites(t *testing.T) {
	testenv.Integration(t)
	g := newGossip()
	servers := cluster(t, g, "s1", "s2", "s3")
	first := leader(t, servers...)
	i := slices.IndexFunc(servers, func(s *server) bool { return s != first })
	unreachable := servers[i]
	if err := unreachable.Close(); err != nil {
		t.Fatal(err)
	}
	servers = slices.Delete(servers, i, i+1)
	if err := leader(t, servers...).Barrier(t.Context()); err != nil { // the closed server now lags behind
		t.Fatal(err)
	}
	g.edit(func(peers map[string]Peer) {
		for _, s := range servers {
			p := peers[s.name]
			p.Tags = maps.Clone(p.Tags)
			p.Tags[TagEnding] = "1"
			peers[s.name] = p
		}
	})

	// Without a pause between transfers, no series of writes lasts longer than the interval between two attempts.
	var since time.Time
	rejected := false
	testenv.Until(t, time.Minute, "writes succeed for a second after a failed transfer", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if !slices.ContainsFunc(servers, func(s *server) bool { return s.IsLeader() && s.Barrier(ctx) == nil }) {
			since, rejected = time.Now(), true
		}
		return rejected && time.Since(since) > time.Second
	})
}
