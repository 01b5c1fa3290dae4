package cell

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/bubble"
	"github.com/starlingdeploy/starling/internal/rpc"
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

func TestOnlyProgressInALargeFeedIsSavedLate(t *testing.T) {
	for name, change := range map[string]func(*rpc.Feed){
		"progress":   func(*rpc.Feed) {},
		"drain":      func(f *rpc.Feed) { f.Draining = []string{"m1"} },
		"revocation": func(f *rpc.Feed) { f.Revoked = []string{"m1"} },
		"deletion":   func(f *rpc.Feed) { f.Goals[1].Deleted = true },
		"targets":    func(f *rpc.Feed) { f.Goals[1].Deploy.Targets = "name == m2" },
	} {
		saves, signed, now := 0, make(json.RawMessage, largeFeedBytes), time.Unix(0, 0)
		k := feedKeeper{save: func(json.RawMessage) { saves++ }}
		k.offer(feedOfApps(1, 2), signed, now)
		next := feedOfApps(2, 2)
		change(next)
		again := k.offer(next, signed, now)
		if (saves == 1) != (name == "progress") {
			t.Errorf("%s: %d saves at once", name, saves)
		}
		if k.offer(next, signed, again); saves != 2 {
			t.Errorf("%s: %d saves in the end", name, saves)
		}
	}
}
