package raftnode

import (
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// pipelineTimeout bounds the wait for room in a pipeline. It exceeds the timeout of any response.
const pipelineTimeout = 2 * rpcTimeout

// AppendEntriesPipeline implements raft.Transport, with pipelines that close when they are stuck. In Raft 1.7 a
// pipeline's reader exits at the first entry that a follower rejects, without notifying the sender. A sender that is
// waiting for room then blocks forever: the follower gets no more entries, and Shutdown does not return.
func (t *electoral) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.namedTransport.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	return newBoundedPipeline(p), nil
}

// boundedPipeline also stops Raft's reader when it is closed. Normally the sender does that, but disk.halt ends the
// sender's goroutine if it reads a damaged entry. Only its deferred Close runs then, and Shutdown would wait for the
// reader forever.
type boundedPipeline struct {
	raft.AppendPipeline
	responses chan raft.AppendFuture
	closed    chan struct{}
	closing   sync.Once
}

func newBoundedPipeline(inner raft.AppendPipeline) *boundedPipeline {
	p := &boundedPipeline{AppendPipeline: inner, responses: make(chan raft.AppendFuture, 1), closed: make(chan struct{})}
	go p.relay()
	return p
}

// relay forwards responses until the pipeline is closed. It then queues a failed response, which stops Raft's reader.
func (p *boundedPipeline) relay() {
	for open := true; open; {
		select {
		case f := <-p.AppendPipeline.Consumer():
			select {
			case p.responses <- f:
			case <-p.closed:
				open = false
			}
		case <-p.closed:
			open = false
		}
	}
	select {
	case <-p.responses: // makes room; Raft sends unacknowledged entries again
	default:
	}
	p.responses <- abortedAppend{}
}

// Consumer implements raft.AppendPipeline.
func (p *boundedPipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// Close implements raft.AppendPipeline.
func (p *boundedPipeline) Close() error {
	p.closing.Do(func() { close(p.closed) })
	return p.AppendPipeline.Close()
}

// abortedAppend is the unsuccessful last response of a closed pipeline.
type abortedAppend struct{}

func (abortedAppend) Error() error                          { return raft.ErrPipelineShutdown }
func (abortedAppend) Start() time.Time                      { return time.Now() }
func (abortedAppend) Request() *raft.AppendEntriesRequest   { return &raft.AppendEntriesRequest{} }
func (abortedAppend) Response() *raft.AppendEntriesResponse { return &raft.AppendEntriesResponse{} }

// AppendEntries implements raft.AppendPipeline. After an error Raft goes on without a pipeline, and opens another later.
func (p *boundedPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	late := time.AfterFunc(pipelineTimeout, func() { _ = p.Close() }) // the blocked call below returns the error
	defer late.Stop()
	f, err := p.AppendPipeline.AppendEntries(args, resp)
	if err != nil {
		return nil, fmt.Errorf("replicate: %w", err)
	}
	return f, nil
}
