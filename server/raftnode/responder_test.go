package raftnode

import (
	"errors"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestResponseOfAnotherServerIsRejected(t *testing.T) {
	network, err := raft.NewTCPTransport("127.0.0.1:0", nil, 0, time.Minute, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	conf, store := raft.DefaultConfig(), raft.NewInmemStore()
	conf.LocalID, conf.LogOutput = "b", io.Discard
	server, err := raft.NewRaft(conf, &raft.MockFSM{}, store, store, raft.NewInmemSnapshotStore(), network)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := server.Shutdown().Error(); err != nil {
			t.Error(err)
		}
	})
	caller, addr := &electoral{verifiedTransport{network}, func() error { return nil }}, network.LocalAddr()
	header := raft.RPCHeader{ProtocolVersion: conf.ProtocolVersion, ID: []byte("a"), Addr: []byte(addr)}
	for id, want := range map[raft.ServerID]error{"b": nil, "c": errWrongResponder} {
		for call, err := range map[string]error{
			"pre-vote": caller.RequestPreVote(id, addr, &raft.RequestPreVoteRequest{RPCHeader: header, Term: 1}, &raft.RequestPreVoteResponse{}),
			"vote":     caller.RequestVote(id, addr, &raft.RequestVoteRequest{RPCHeader: header, Term: 1}, &raft.RequestVoteResponse{}),
			"append":   caller.AppendEntries(id, addr, &raft.AppendEntriesRequest{RPCHeader: header, Term: 1}, &raft.AppendEntriesResponse{}),
		} {
			if !errors.Is(err, want) {
				t.Errorf("%s for %s, answered by b: got %v, want %v", call, id, err, want)
			}
		}
	}
}
