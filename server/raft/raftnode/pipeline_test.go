package raftnode

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

// fullPipeline has no room until it is closed.
type fullPipeline struct {
	raft.AppendPipeline
	closed    chan struct{}
	responses chan raft.AppendFuture
	once      sync.Once
}

func (p *fullPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	<-p.closed
	return nil, raft.ErrPipelineShutdown
}

func (p *fullPipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

func (p *fullPipeline) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

func TestStuckPipelinesEnd(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		began := time.Now()
		p := newBoundedPipeline(&fullPipeline{closed: make(chan struct{})})
		if _, err := p.AppendEntries(nil, nil); !errors.Is(err, raft.ErrPipelineShutdown) || time.Since(began) != pipelineTimeout {
			t.Errorf("%v after %s", err, time.Since(began))
		}
	})
}

// answered is a successful response.
type answered struct{ abortedAppend }

func (answered) Response() *raft.AppendEntriesResponse {
	return &raft.AppendEntriesResponse{Success: true}
}

// Raft's reader stops at the first refusal, so a closed pipeline must deliver one even if earlier responses are unread.
func TestClosedPipelineStopsItsReader(t *testing.T) {
	for unread := range 3 {
		bubble.Test(t, func(t *testing.T) {
			inner := &fullPipeline{closed: make(chan struct{}), responses: make(chan raft.AppendFuture)}
			p := newBoundedPipeline(inner)
			inner.responses <- answered{}
			if !(<-p.Consumer()).Response().Success {
				t.Error("a response was not passed on")
			}
			for range unread {
				inner.responses <- answered{}
			}
			if err := p.Close(); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			if (<-p.Consumer()).Response().Success {
				t.Errorf("with %d unread responses, the reader got no refusal", unread)
			}
		})
	}
}
