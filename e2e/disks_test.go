package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/e2e/inprocess"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A server does not start on a damaged log, and says what to do; done so, it joins as a
// new server, gets everything, and votes again.
func TestServerWithDamagedDataIsReplaced(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := inProcess(t, devcluster.Size{Regions: 1, Servers: 3, Caches: 1, Workers: 1, Machines: 1})
	servers := c.w.WithRole(starling.RoleServer)
	victim, other := servers[0], c.client(servers[1])
	c.apply(other, newRepo(t).app("hello", nil))
	c.end(victim.Name)

	dir := filepath.Join(filepath.Dir(victim.Config), "data", "raft")
	// Half of the file would not do: a short log leaves the second half unused.
	if err := os.Truncate(filepath.Join(dir, "raft.db"), int64(3*os.Getpagesize())); err != nil {
		t.Fatal(err)
	}
	cfg, err := node.Load([]string{victim.Config})
	if err == nil {
		err = cfg.Finish()
	}
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience(t, time.Minute))
	defer cancel()
	testenv.WantError(t, node.Run(ctx, cfg, inprocess.LogTo(t, victim.Log), nil), starling.ErrCorrupt, "away and start again")

	if err := os.Rename(dir, dir+".damaged"); err != nil {
		t.Fatal(err)
	}
	c.run(victim)
	c.eventually(2*time.Minute, func() error {
		peers, err := other.RaftPeers(t.Context())
		if err != nil {
			return err
		}
		votes := 0
		for _, p := range peers {
			if p.Voter {
				votes++
			}
		}
		if votes != 3 || len(peers) != 3 {
			return fmt.Errorf("peers %+v", peers)
		}
		app, err := c.client(victim).App(t.Context(), "hello")
		if err == nil && app.Name != "hello" {
			err = errors.New("another app")
		}
		return err
	})
	if _, err := os.Stat(filepath.Join(dir, "raft.db")); err != nil {
		t.Error(err)
	}
}
