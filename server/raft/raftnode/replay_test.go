package raftnode

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

func TestRestartWithoutQuorumReplaysCommittedEntries(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		g := newGossip()
		names, dirs := []string{"s1", "s2"}, []string{t.TempDir(), t.TempDir()}
		run := func(i int) *server { return start(t, g, names[i], dirs[i], 2) }
		servers := []*server{run(0), run(1)}
		commit := func(data string) []string {
			want := propose(t, servers, data).fsm.all()
			testenv.Until(t, patience, "each entry applied once everywhere", func() bool {
				return slices.Equal(servers[0].fsm.all(), want) && slices.Equal(servers[1].fsm.all(), want)
			})
			return want
		}
		commit("in the snapshot")
		if err := servers[0].Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		want := commit("in the log")
		if err := errors.Join(servers[0].Close(), servers[1].Close(), os.WriteFile(filepath.Join(dirs[1], appliedFile), []byte("damaged, and long enough"), 0o600)); err != nil {
			t.Fatal(err)
		}

		servers[0] = run(0)
		if got := servers[0].fsm.all(); !slices.Equal(got, want) || servers[0].CaughtUp() {
			t.Fatalf("alone it has %v, want %v; caught up: %t", got, want, servers[0].CaughtUp())
		}
		if _, err := servers[0].Node.fsm.Snapshot(); err == nil {
			t.Error("it takes a snapshot of a state that is ahead of Raft")
		}
		servers[1] = run(1) // replays nothing
		commit("afterwards")
		testenv.Until(t, patience, "caught up", func() bool { return servers[0].CaughtUp() && servers[1].CaughtUp() })
	})
}
