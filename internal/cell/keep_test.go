package cell

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/bubble"
)

func TestAMachineThatReachesNoServerKeepsTheWholeSignedFeed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.close()
		w.add("c1", 9)
		var kept json.RawMessage
		m := &machine{w: w, node: machines(10)[9], done: make(chan struct{})}
		side := caller{w, m.node.Name}
		m.Member = New(Config{Node: m.node, Servers: server{side}, Peers: side, Verify: verifyTest, Moved: func() {},
			Keep: func(signed json.RawMessage) { kept = signed }})
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		m.stop = stop
		w.mu.Lock()
		w.members[m.node.Name], w.blocked[m.node.Name] = m, true
		w.mu.Unlock()
		m.join("c1")
		time.AfterFunc(30*time.Second, func() { w.tell(11, "s1/1", goalOf("db", 1), goalOf("web", 1)) })
		err := m.Run(ctx)
		close(m.done)
		if err != nil {
			t.Fatal(err)
		}
		if feed, err := verifyTest(kept); err != nil || feed.Index != 11 || len(feed.Goals) != 2 {
			t.Errorf("kept %s: %v", kept, err)
		}
	})
}
