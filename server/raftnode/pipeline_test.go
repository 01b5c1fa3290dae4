package raftnode

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/starlingdeploy/starling/internal/bubble"
)

// fullPipeline has no room until it is closed.
type fullPipeline struct {
	raft.AppendPipeline
	closed chan struct{}
	once   sync.Once
}

func (p *fullPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	<-p.closed
	return nil, raft.ErrPipelineShutdown
}

func (p *fullPipeline) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

func TestStuckPipelinesEnd(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		began := time.Now()
		p := boundedPipeline{&fullPipeline{closed: make(chan struct{})}}
		if _, err := p.AppendEntries(nil, nil); !errors.Is(err, raft.ErrPipelineShutdown) || time.Since(began) != pipelineTimeout {
			t.Errorf("%v after %s", err, time.Since(began))
		}
	})
}
