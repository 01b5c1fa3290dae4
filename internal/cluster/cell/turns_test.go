package cell

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func (c caller) Turn(ctx context.Context, to starling.Node, req rpc.TurnRequest) (rpc.TurnAnswer, error) {
	c.w.mu.Lock()
	m, cut := c.w.members[to.Name], c.w.cutOff[to.Name] != c.w.cutOff[c.name]
	c.w.mu.Unlock()
	if m == nil || cut {
		return rpc.TurnAnswer{}, errUnreached
	}
	return m.forwardTurn(ctx, req)
}

// Turns returns each request's ID as its pause.
func (c server) Turns(_ context.Context, addr string, requests []rpc.TurnRequest) (answers []rpc.TurnAnswer, _ error) {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	if c.w.down[addr] || c.w.blocked[c.name] {
		return nil, errUnreached
	}
	c.w.count.turns++
	for _, req := range requests {
		answers = append(answers, rpc.TurnAnswer{RetryMS: int64(req.ID)})
	}
	return answers, nil
}

func TestRelaysCombineRequestsForTurns(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.close()
		all := w.add("c1", 40)
		w.await(5*time.Second, "the goals", func() bool { return knows(all, 10) })
		time.Sleep(time.Second)
		askAll := func() {
			var asking sync.WaitGroup
			for i, m := range all {
				if len(m.otherRelays()) > 0 {
					asking.Go(func() {
						if got, err := m.Turn(t.Context(), rpc.TurnRequest{ID: uint64(i)}); err != nil || got.RetryMS != int64(i) {
							t.Errorf("member %d got %+v, %v", i, got, err)
						}
					})
				}
			}
			asking.Wait()
		}
		if askAll(); w.count.turns == 0 || w.count.turns > 2 {
			t.Errorf("servers were called %d times", w.count.turns)
		}
		for _, m := range all {
			isRelay := len(m.otherRelays()) == 0
			w.mu.Lock()
			w.blocked[m.node.Name] = isRelay
			w.mu.Unlock()
		}
		askAll()
	})
}
