package raftnode

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// pipelineTimeout bounds the wait of an entry for its turn in a pipeline: longer than any answer may take.
const pipelineTimeout = 2 * rpcTimeout

// AppendEntriesPipeline implements raft.Transport, with pipelines that end when they are stuck. In Raft 1.7 the reader of a pipeline
// ends at the first entry that a follower refuses, without telling the sender. If that waits for room just then, it does so for
// ever: the follower gets no more entries, and Shutdown does not return.
func (t *electoral) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.NetworkTransport.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	return boundedPipeline{p}, nil
}

type boundedPipeline struct{ raft.AppendPipeline }

// AppendEntries implements raft.AppendPipeline. After an error Raft goes on without a pipeline, and opens another later.
func (p boundedPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	late := time.AfterFunc(pipelineTimeout, func() { _ = p.Close() }) // it has no error to tell that the sender would not hear
	defer late.Stop()
	f, err := p.AppendPipeline.AppendEntries(args, resp)
	if err != nil {
		return nil, fmt.Errorf("replicate: %w", err)
	}
	return f, nil
}
