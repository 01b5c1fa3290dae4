package raftnode

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestThreeServersElectAgain(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		g := newGossip()
		servers := cluster(t, g, "s1", "s2", "s3")
		first := leader(t, servers...)
		for _, s := range servers {
			if got := voters(t, s); got != "s1 s2 s3" {
				t.Errorf("%s: voters %q", s.name, got)
			}
			if s != first {
				if _, err := s.Propose(t.Context(), command(t, "x")); !errors.Is(err, starling.ErrNotLeader) {
					t.Errorf("follower: %v", err)
				}
				if err := s.VerifyLeader(t.Context()); !errors.Is(err, starling.ErrNotLeader) {
					t.Errorf("follower verifies: %v", err)
				}
				if err := s.Barrier(t.Context()); !errors.Is(err, starling.ErrNotLeader) {
					t.Errorf("follower's barrier: %v", err)
				}
			}
		}
		if err := first.VerifyLeader(t.Context()); err != nil {
			t.Error(err)
		}
		propose(t, servers, "one")

		var rest []*server
		for _, s := range servers {
			if s != first {
				rest = append(rest, s)
			}
		}
		changed := rest[0].Leadership()
		g.set(first.name, PeerFailed)
		if err := first.Close(); err != nil {
			t.Fatal(err)
		}
		<-changed
		second := leader(t, rest...)
		if second == first {
			t.Fatal("the dead server leads")
		}
		propose(t, rest, "two")
		if got := voters(t, second); got != "s1 s2 s3" {
			t.Errorf("a failed server lost its vote: %q", got)
		}

		if raceDetector {
			return
		}
		// It comes back on its data at another address, and follows.
		back := start(t, g, first.name, first.dir, 3)
		testenv.Until(t, patience, "the returned server catches up", func() bool {
			return slices.Equal(back.fsm.all(), []string{`"one"`, `"two"`})
		})
		testenv.Until(t, patience, "its new address is in the configuration", func() bool {
			peers, err := second.Peers()
			return err == nil && slices.ContainsFunc(peers, func(p starling.RaftPeer) bool {
				return p.Name == back.name && p.Addr == string(back.directory.addr)
			})
		})
	})
}

func TestServersComeAndGo(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		g := newGossip()
		one := start(t, g, "s1", t.TempDir(), 1)
		leader(t, one)
		if err := one.TransferLeadership(t.Context()); !errors.Is(err, starling.ErrConflict) {
			t.Errorf("transfer without another server: %v", err)
		}
		propose(t, []*server{one}, "early")
		// Later servers never begin a cluster of their own, whatever they expect.
		two := start(t, g, "s2", t.TempDir(), 1)
		three := start(t, g, "s3", t.TempDir(), 0)
		testenv.Until(t, patience, "three voters", func() bool { return voters(t, one) == "s1 s2 s3" && voters(t, three) == "s1 s2 s3" })
		testenv.Until(t, patience, "replication", func() bool { return len(three.fsm.all()) == 1 && len(two.fsm.all()) == 1 })
		if !two.Bootstrapped() {
			t.Error("a server with a configuration says it has none")
		}

		if err := one.RemovePeer(t.Context(), "s3"); !errors.Is(err, starling.ErrConflict) {
			t.Errorf("removing a live server: %v", err)
		}
		if err := one.RemovePeer(t.Context(), "nobody"); !errors.Is(err, starling.ErrNotFound) {
			t.Errorf("removing a stranger: %v", err)
		}
		if err := one.TransferLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		testenv.Until(t, patience, "another leader", func() bool { p, ok := one.Leader(); return ok && p.Name != "s1" })
		now := leader(t, one, two, three)

		var gone *server
		for _, s := range []*server{one, two, three} {
			if s != now {
				gone = s
			}
		}
		g.set(gone.name, PeerLeft)
		testenv.Until(t, patience, "the server that left has no vote", func() bool {
			return !strings.Contains(voters(t, now), gone.name) && len(strings.Fields(voters(t, now))) == 2
		})
		g.set(gone.name, PeerAlive)
		testenv.Until(t, patience, "it is a voter again", func() bool { return voters(t, now) == "s1 s2 s3" })

		g.set(gone.name, PeerFailed)
		if err := gone.Close(); err != nil {
			t.Fatal(err)
		}
		if err := now.RemovePeer(t.Context(), gone.name); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(voters(t, now), gone.name) {
			t.Error("an operator's removal had no effect")
		}
	})
}

func TestUnreachableServerGetsNoVote(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		g := newGossip()
		one := start(t, g, "s1", t.TempDir(), 1)
		leader(t, one)
		ln := g.network.Listen("s2", "")
		ln.Close()
		g.edit(func(m map[string]Peer) {
			m["s2"] = Peer{Name: "s2", Addr: ln.Addr().String(), State: PeerAlive}
		})
		if err := one.add(t.Context(), "s2", raft.ServerAddress(ln.Addr().String()), ""); err == nil {
			t.Error("added a server that nobody can reach")
		}
		propose(t, []*server{one}, "still leads")
		if got := members(t, one); got != "s1" {
			t.Errorf("members %q", got)
		}
	})
}

func TestRestartFromSnapshotAndLog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		g := newGossip()
		dir := t.TempDir()
		s := start(t, g, "s1", dir, 1)
		leader(t, s)
		if err := s.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		propose(t, []*server{s}, "in the snapshot")
		if err := s.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := s.Snapshot(t.Context()); err != nil {
			t.Errorf("a snapshot of nothing new: %v", err)
		}
		propose(t, []*server{s}, "in the log")
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Propose(t.Context(), command(t, "late")); err == nil {
			t.Error("proposed to a closed node")
		}
		files, err := filepath.Glob(filepath.Join(dir, "snapshots", "*", "state.bin"))
		if err != nil || len(files) == 0 {
			t.Fatalf("no snapshot on disk: %v, %v", files, err)
		}
		s = start(t, g, "s1", dir, 1)
		leader(t, s)
		if got := s.fsm.all(); !slices.Equal(got, []string{`"in the snapshot"`, `"in the log"`}) {
			t.Errorf("state after the restart: %q", got)
		}
		if st := s.Stats(); st.State != "Leader" || st.Voters != 1 || !st.Voter || !st.Bootstrapped || st.AppliedIndex == 0 || st.LastContact != 0 {
			t.Errorf("stats %+v", st)
		}
	})
}

func TestDataDirectoryInUse(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		g := newGossip()
		dir := t.TempDir()
		start(t, g, "s1", dir, 1)
		conf := testConfig(t, g, "s2", dir, 1)
		defer conf.Layer.Close()
		_, err := Open(conf)
		if err == nil || !strings.Contains(err.Error(), "in use by another process") {
			t.Errorf("second process on a data directory: %v", err)
		}
	})
}

func TestOpenRefuses(t *testing.T) {
	tests := map[string]struct {
		change func(*Config)
		text   string
	}{
		"bad name":    {func(c *Config) { c.Name = "" }, "name"},
		"bad region":  {func(c *Config) { c.Region = "A" }, "region"},
		"expect many": {func(c *Config) { c.BootstrapExpect = 99 }, "bootstrap_expect"},
		"expect less": {func(c *Config) { c.BootstrapExpect = -1 }, "bootstrap_expect"},
		"no dir":      {func(c *Config) { c.DataDir = "" }, "data_dir"},
		"no fsm":      {func(c *Config) { c.FSM = nil }, "must be set"},
		"dir no dir":  {func(c *Config) { c.DataDir = "/dev/null/x" }, "data directory"},
		"bad timing":  {func(c *Config) { c.Timing.LeaderLease = time.Hour }, "start raft"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			conf := testConfig(t, newGossip(), "s1", t.TempDir(), 1)
			defer conf.Layer.Close()
			tc.change(&conf)
			n, err := Open(conf)
			if err == nil {
				n.Close()
				t.Fatal("opened")
			}
			if !strings.Contains(err.Error(), tc.text) {
				t.Errorf("error %q lacks %q", err, tc.text)
			}
		})
	}
}
