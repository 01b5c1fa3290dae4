package raftnode

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

var errWrongResponder = errors.New("another server has its address")

// verifiedTransport rejects a response from any server but the one that was called. hashicorp/raft does not check this,
// so a server that took over another's address would count twice towards a quorum.
type verifiedTransport struct{ *raft.NetworkTransport }

// checkResponder returns the error of a call to server id, or an error if another server responded.
func checkResponder(id raft.ServerID, response *raft.RPCHeader, err error) error {
	if err == nil && len(response.ID) > 0 && raft.ServerID(response.ID) != id {
		return fmt.Errorf("server %s: %w: %s", id, errWrongResponder, response.ID)
	}
	return err
}

// AppendEntries implements raft.Transport. Raft opens a pipeline only after this call has succeeded.
func (t verifiedTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	return checkResponder(id, &a.RPCHeader, t.NetworkTransport.AppendEntries(id, to, q, a))
}

// RequestVote implements raft.Transport.
func (t verifiedTransport) RequestVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	return checkResponder(id, &a.RPCHeader, t.NetworkTransport.RequestVote(id, to, q, a))
}

// RequestPreVote implements raft.WithPreVote.
func (t verifiedTransport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestPreVoteRequest, a *raft.RequestPreVoteResponse) error {
	return checkResponder(id, &a.RPCHeader, t.NetworkTransport.RequestPreVote(id, to, q, a))
}
