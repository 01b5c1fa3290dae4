package cell

import (
	"context"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

func TestAMachineThatReachesNoServerKeepsTheWholeSignedFeed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.close()
		w.add("c1", 9)
		var kept memoryFile
		m := &machine{w: w, node: machines(10)[9], done: make(chan struct{})}
		side := caller{w, m.node.Name}
		m.Member = New(Config{Node: m.node, Servers: server{side}, Peers: side, Verify: verifyTestLog, Moved: func() {},
			File: &kept})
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
		if feed, err := verifyTest(kept.text); err != nil || feed.Index != 11 || len(feed.Goals) != 2 {
			t.Errorf("kept %s: %v", kept.text, err)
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
		file, now := new(memoryFile), time.Unix(0, 0)
		k := feedKeeper{file: file}
		k.offer(nextFeed(nil), now)
		next := nextFeed(nextFeed(nil))
		change(next)
		again := k.offer(next, now)
		if (file.saves == 1) != (name == "progress") {
			t.Errorf("%s: %d saves at once", name, file.saves)
		}
		if k.offer(next, again); file.saves != 2 {
			t.Errorf("%s: %d saves in the end", name, file.saves)
		}
	}
}
